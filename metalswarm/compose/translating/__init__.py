"""Translation of a Compose project for Swarm."""
