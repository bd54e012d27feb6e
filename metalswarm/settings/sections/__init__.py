"""Sections of the resolved settings. Most also serve as the model of what the user writes."""
