"""Jobs that an update has stopped. A preview needs this text, and must not load the client of Docker for it."""

TIME_LIMIT = "stopped at its time limit"
"""Cause of the failure of such a job."""
