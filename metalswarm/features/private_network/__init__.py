"""A static WireGuard mesh between the hosts of a cluster."""
