"""Decisions about the removal of old images. The spec is the number of tags to keep of each repository."""

from collections.abc import Mapping
from typing import Any

from metalswarm.actions import Step
from metalswarm.features.images.files import SCRIPT, SERVICE, TIMER
from metalswarm.features.program_plan import ProgramFeature
from metalswarm.host.script import revision_of
from metalswarm.settings.spec import EngineRule, Fleet


class Images(ProgramFeature[int]):
    name = "images"
    subject = "image removal"
    resource = "DockerEngine"
    key = "keep_images"
    revision = revision_of(SCRIPT.text, SERVICE, TIMER)

    def spec(self, fleet: Fleet, host: str) -> int | None:
        wanted = fleet.hosts[host]
        return fleet.docker.keep_images if wanted.purpose.has_docker and wanted.engine is not EngineRule.KEEP else None

    def stored(self, props: Mapping[str, Any]) -> int | None:
        return None if props.get("keep") else super().stored(props)

    def describe(self, old: int | None, new: int | None, *, first: bool) -> Step | None:
        if new is None:
            return Step("the daily removal of unused images ends")
        # A new host gets the timer together with Docker Engine, which has its own line.
        return None if first else Step(f"unused images are removed daily (keep_images: {new})")


FEATURE = Images()
