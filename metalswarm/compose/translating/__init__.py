"""Translation of a Compose project for Swarm, with `compose: true`."""
