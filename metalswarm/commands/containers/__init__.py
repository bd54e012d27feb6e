"""The containers of services, on whichever host they run: `ps`, `logs`, `exec` and `run`."""
