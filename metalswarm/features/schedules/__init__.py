"""Scheduled jobs: a timer on each manager, which starts them while its host leads the swarm."""
