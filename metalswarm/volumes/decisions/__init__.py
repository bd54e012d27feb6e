"""Decisions about volumes and their copies. No I/O."""
