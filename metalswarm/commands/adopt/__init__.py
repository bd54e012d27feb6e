"""Adoption of a running swarm: observation through a manager, then an inventory and a stack file."""
