"""The timer that removes old images. The spec is the number of tags to keep of each repository."""

from collections.abc import Mapping
from typing import Any

from metalswarm.actions import Step
from metalswarm.features.program_plan import ProgramFeature
from metalswarm.host.program import HostProgram
from metalswarm.host.script import HostScript, revision_of
from metalswarm.settings.spec import EngineRule, Fleet

SCRIPT = HostScript.load(__package__, "remove-images.sh")
_PATH = "/var/lib/metalswarm/docker/remove-images"
SERVICE_UNIT, _TIMER_UNIT = "metalswarm-images.service", "metalswarm-images.timer"
SERVICE = """[Unit]
Description=Remove old Docker images
Requisite=docker.service
After=docker.service

[Service]
Type=oneshot
ExecStart=/usr/bin/env bash {path} {keep}
"""
TIMER = """[Unit]
Description=Remove old Docker images daily

[Timer]
OnCalendar=daily
RandomizedDelaySec=6h

[Install]
WantedBy=timers.target
"""


def image_removal(keep: int | None) -> HostProgram:
    return HostProgram(
        files={_PATH: SCRIPT.text},
        modes={_PATH: 0o644},
        units={_TIMER_UNIT: TIMER, SERVICE_UNIT: SERVICE.format(path=_PATH, keep=keep)},
        running=(_TIMER_UNIT,),
    )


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
