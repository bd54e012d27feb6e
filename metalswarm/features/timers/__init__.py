"""The common parts of the features `https`, `schedules` and `notify`: Python programs that a timer starts."""
