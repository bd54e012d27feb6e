"""The feature `reboot`: one reboot for each new label."""
