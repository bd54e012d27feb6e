"""Host features: what the configuration sets on a host. Each is a package here that follows `contract.py`."""
