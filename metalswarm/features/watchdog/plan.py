"""Decisions about the watchdog."""

from enum import StrEnum

from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Plan
from metalswarm.features.every_member import OfEveryMember
from metalswarm.features.watchdog.files import SCRIPT, SERVICE
from metalswarm.host.script import revision_of


class State(StrEnum):
    MISSING = "is missing"
    OTHER_FILES = "has other files"
    STOPPED = "is stopped or disabled"
    RUNNING = "is running"


class Watchdog(OfEveryMember[State]):
    name = "watchdog"
    revision = revision_of(SCRIPT.text, SERVICE)

    def plan(self, spec: bool | None, seen: State) -> Plan:
        wanted = State.RUNNING if spec else State.MISSING
        return Plan(() if seen is wanted else (Difference("watchdog", f"its service {seen}"),))


FEATURE = Watchdog()
