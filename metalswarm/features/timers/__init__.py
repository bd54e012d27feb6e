"""The common parts of the features `schedules` and `notify`, which are Python programs that a timer starts."""
