"""The default `start_interval` of health checks, which only newer engines have. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import replace

from metalswarm.compose.deployment import Deployment
from metalswarm.deployment.objects import Entry, name_of

# API 1.44 has the field, but the first versions of Docker 25 do not pass it on to a task.
_FIRST_ENGINE = 26


def with_supported_start_intervals(
    stacks: Sequence[Deployment],
    defaulted: Collection[str],
    services: Sequence[Entry],
    nodes: Sequence[Entry],
    restarts: Collection[str],
) -> list[Deployment]:
    """Take the default away from services whose new tasks may start on an old engine.

    A preview does not know the engines, so a service that keeps its tasks also keeps what it has.

    :param defaulted: services whose `start_interval` is the default.
    :param services, nodes: of the swarm, as the API lists them.
    :param restarts: services whose tasks are replaced according to the preview.
    """
    staying = {name_of(entry): entry for entry in services if name_of(entry) not in restarts}
    is_supported = _oldest_engine(nodes) >= _FIRST_ENGINE

    def supported(name: str, service: Entry) -> Entry:
        if name not in defaulted or (_has_start_interval(staying[name]) if name in staying else is_supported):
            return service
        check = {key: value for key, value in service["healthcheck"].items() if key != "start_interval"}
        return {**service, "healthcheck": check}

    def supported_stack(stack: Deployment) -> Deployment:
        own = {name: supported(f"{stack.name}_{name}", service) for name, service in stack.document["services"].items()}
        return replace(stack, document={**stack.document, "services": own})

    return [supported_stack(stack) for stack in stacks]


def _has_start_interval(entry: Entry) -> bool:
    return bool((entry["Spec"]["TaskTemplate"]["ContainerSpec"].get("Healthcheck") or {}).get("StartInterval"))


def _oldest_engine(nodes: Sequence[Entry]) -> int:
    """Return its major version. A node that has not described itself yet does not count."""
    engines = ((node.get("Description") or {}).get("Engine") or {} for node in nodes)
    majors = (re.match(r"\d+", engine.get("EngineVersion") or "") for engine in engines)
    return min((int(major[0]) for major in majors if major), default=0)
