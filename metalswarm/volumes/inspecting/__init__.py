"""Comparison of the records with the hosts, for updates and for commands that only look."""
