"""Decisions about a timer on a host."""

from __future__ import annotations

from enum import StrEnum

from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan, Spec


class TimerState(StrEnum):
    MISSING = "is missing"
    OTHER_FILES = "has other files"
    STOPPED = "is stopped or disabled"
    RUNNING = "is running"


class TimerFeature(Feature[Spec, TimerState]):
    removable = True

    def plan(self, spec: Spec | None, seen: TimerState) -> Plan:
        wanted = TimerState.RUNNING if spec else TimerState.MISSING
        return Plan(() if seen is wanted else (Difference(self.name, f"its timer {seen}"),))
