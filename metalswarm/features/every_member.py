"""Features without a key, which each member of a cluster has."""

from collections.abc import Mapping
from typing import Any

from metalswarm.features.program_plan import ProgramFeature
from metalswarm.settings.spec import Fleet, Purpose

_OUTSIDE_CLUSTERS = {None, "", *(purpose.value for purpose in Purpose if purpose is not Purpose.SWARM)}


class OfEveryMember(ProgramFeature[bool]):
    """The spec is True for a member of a cluster."""

    key = "assignment"

    def spec(self, fleet: Fleet, host: str) -> bool | None:
        return self.stored({self.key: fleet.hosts[host].assignment})

    def stored(self, props: Mapping[str, Any]) -> bool | None:
        return None if props.get(self.key) in _OUTSIDE_CLUSTERS else True

    def describe(self, old: bool | None, new: bool | None, *, first: bool) -> None:
        """It is a part of joining and leaving a cluster, which have their own lines."""
