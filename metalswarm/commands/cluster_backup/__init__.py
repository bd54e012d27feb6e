"""Backup, restore and recovery of a cluster's control plane."""
