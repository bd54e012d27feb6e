"""What the swarm and the data directory record about volumes, and the lock for changes."""
