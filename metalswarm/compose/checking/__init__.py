"""Refusals of Docker stacks that cannot work."""
