"""Deployment of Docker stacks on a running swarm."""
