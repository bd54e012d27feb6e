"""The ports of a cluster are closed to strangers and to containers, on every member and without a setting."""
