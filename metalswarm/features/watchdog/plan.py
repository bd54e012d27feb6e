"""Decisions about the watchdog. It has no key: the spec is True for each member of a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Any

from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan
from metalswarm.features.watchdog.files import SCRIPT, SERVICE
from metalswarm.host.script import revision_of
from metalswarm.settings.spec import Fleet, Purpose

_OUTSIDE_CLUSTERS = {None, "", *(purpose.value for purpose in Purpose if purpose is not Purpose.SWARM)}


class State(StrEnum):
    MISSING = "is missing"
    OTHER_FILES = "has other files"
    STOPPED = "is stopped or disabled"
    RUNNING = "is running"


class Watchdog(Feature[bool, State]):
    name = "watchdog"
    key = "assignment"
    removable = True
    revision = revision_of(SCRIPT.text, SERVICE)

    def spec(self, fleet: Fleet, host: str) -> bool | None:
        return self.stored({self.key: fleet.hosts[host].assignment})

    def stored(self, props: Mapping[str, Any]) -> bool | None:
        return None if props.get(self.key) in _OUTSIDE_CLUSTERS else True

    def describe(self, old: bool | None, new: bool | None, *, first: bool) -> None:
        """It is a part of joining and leaving a cluster, which have their own lines."""

    def plan(self, spec: bool | None, seen: State) -> Plan:
        wanted = State.RUNNING if spec else State.MISSING
        return Plan(() if seen is wanted else (Difference("watchdog", f"its service {seen}"),))


FEATURE = Watchdog()
