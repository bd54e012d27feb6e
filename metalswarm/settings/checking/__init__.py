"""Checks between the parts of the settings, with what these parts mean for each host."""
