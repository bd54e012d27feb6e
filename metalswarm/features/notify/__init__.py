"""Messages to a webhook. The leader reports the faults of the swarm, and each host those of its backups."""
