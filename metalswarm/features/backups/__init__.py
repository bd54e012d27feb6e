"""Scheduled backups of bound volumes. `metalswarm.volumes` lists and restores them."""
