"""Joining, draining and leaving a swarm."""
