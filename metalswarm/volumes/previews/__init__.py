"""The lines of a preview about volumes."""
