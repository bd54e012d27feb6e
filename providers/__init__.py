"""Dynamic resources, and the server that runs them."""
