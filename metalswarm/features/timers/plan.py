"""The state of a timer for `status`."""

from enum import StrEnum


class TimerState(StrEnum):
    FAULTY = "is missing, stopped or has other files"
    RUNNING = "is running"
