"""Status of all hosts, read from the running systems."""
