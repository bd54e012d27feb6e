"""The way into the RAM system from a running system, over SSH."""
