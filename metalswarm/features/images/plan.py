"""Decisions about the removal of old images. The spec is the number of tags to keep of each repository."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.actions import Line
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan
from metalswarm.features.images.files import SCRIPT, SERVICE, TIMER
from metalswarm.host.script import revision_of
from metalswarm.settings.spec import EngineRule, Fleet


@dataclass(frozen=True)
class Seen:
    """A host's timer.

    :ivar present: any of its files exists.
    :ivar intact: all files are as wanted, and the timer is enabled and runs.
    """

    present: bool
    intact: bool


class Images(Feature[int, Seen]):
    name = "images"
    resource = "DockerEngine"
    key = "keep_images"
    removable = True
    revision = revision_of(SCRIPT.text, SERVICE, TIMER)

    def spec(self, fleet: Fleet, host: str) -> int | None:
        wanted = fleet.hosts[host]
        return fleet.docker.keep_images if wanted.purpose.has_docker and wanted.engine is not EngineRule.KEEP else None

    def stored(self, props: Mapping[str, Any]) -> int | None:
        return None if props.get("keep") else super().stored(props)

    def describe(self, old: int | None, new: int | None, *, first: bool) -> Line | None:
        if new is None:
            return Line("the daily removal of unused images ends")
        # A new host gets the timer together with Docker Engine, which has its own line.
        return None if first else Line(f"unused images are removed daily (keep_images: {new})")

    def plan(self, spec: int | None, seen: Seen) -> Plan:
        if spec is None:
            return Plan((Difference("image removal", "its timer exists", "none"),) if seen.present else ())
        state = "is stopped or has other files" if seen.present else "is missing"
        return Plan(() if seen.intact else (Difference("image removal", f"its timer {state}"),))


FEATURE = Images()
