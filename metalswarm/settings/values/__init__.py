"""Types of the values in the settings, and their rules."""
