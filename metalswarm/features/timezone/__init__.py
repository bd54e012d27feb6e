"""The feature `settings`: the time zone, and other values that one command sets."""
