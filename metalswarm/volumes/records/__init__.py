"""Records of volumes in the swarm and in the data directory, and the lock for changes."""
