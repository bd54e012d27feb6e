"""A service on each member of a cluster that stops its tasks once the swarm has removed its node."""
