"""Restores of volumes, by command or in place of a dead host."""
