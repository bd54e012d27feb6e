"""The debug log, and the log of an update."""
