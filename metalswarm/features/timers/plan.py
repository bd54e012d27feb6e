"""Decisions about a timer on a host."""

from enum import StrEnum
from typing import ClassVar

from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan


class TimerState(StrEnum):
    MISSING = "is missing"
    OTHER_FILES = "has other files"
    NO_PROGRAM = "lacks lego, openssl or python3"  # only `https` looks for its programs
    STOPPED = "is stopped or disabled"
    RUNNING = "is running"


class TimerFeature[Spec](Feature[Spec, TimerState]):
    """A feature whose work on a host is started by timers.

    :cvar noun: its name in messages about a host.
    """

    removable = True
    noun: ClassVar[str] = "timer"

    def plan(self, spec: Spec | None, seen: TimerState) -> Plan:
        wanted = TimerState.RUNNING if spec else TimerState.MISSING
        return Plan(() if seen is wanted else (Difference(self.name, f"its {self.noun} {seen}"),))
