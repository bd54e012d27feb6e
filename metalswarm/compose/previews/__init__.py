"""The plan of a Docker stack, and what a preview says about it."""
