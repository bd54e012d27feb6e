"""The inputs of an image's build, and their digest. No engine is asked."""
