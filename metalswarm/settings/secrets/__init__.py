"""The secrets of a stack: profiles, seeds, and settings that the user has encrypted."""
