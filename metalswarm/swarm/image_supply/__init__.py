"""Images for the hosts that will need them."""
