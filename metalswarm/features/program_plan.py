"""Decisions about a feature that is a program on a host."""

from collections.abc import Mapping
from typing import Any, ClassVar

from metalswarm.features.contract import Feature, Plan
from metalswarm.host.program import ProgramState
from metalswarm.settings.spec import Purpose

_OUTSIDE_CLUSTERS = {None, "", *(purpose.value for purpose in Purpose if purpose is not Purpose.SWARM)}


class ProgramFeature[Spec](Feature[Spec, ProgramState]):
    """A host with a spec has the program, and any other has nothing of it.

    :cvar subject: its name in messages about a host.
    """

    removable = True
    subject: ClassVar[str]

    def plan(self, spec: Spec | None, seen: ProgramState) -> Plan:
        return Plan(seen.differences(self.subject, is_wanted=spec is not None))


class OfEveryMember(ProgramFeature[bool]):
    """A feature without a setting. Its spec is True for each member of a cluster."""

    key = "assignment"

    def stored(self, props: Mapping[str, Any]) -> bool | None:
        return None if props.get(self.key) in _OUTSIDE_CLUSTERS else True

    def describe(self, old: bool | None, new: bool | None, *, first: bool) -> None:
        """It is a part of joining and leaving a cluster, which have their own lines."""
