"""The choice of the services that get the defaults of :mod:`metalswarm.compose.services.late_defaults`. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.late_defaults import LateDefaults, value_at, with_defaults
from metalswarm.deployment.images import image_of, is_image
from metalswarm.deployment.objects import Entry, name_of

_NANO = 10**9


def with_late_defaults(
    stacks: Sequence[Deployment],
    defaults: Mapping[str, LateDefaults],
    services: Sequence[Entry],
    nodes: Sequence[Entry],
    restarts: Collection[str],
) -> list[Deployment]:
    """Give the defaults to the services that get new tasks anyway. Other services keep the defaults that they have.

    :param defaults: by service.
    :param services, nodes: of the swarm, as the API lists them.
    :param restarts: services whose tasks are replaced according to the preview.
    """
    running, engine = {name_of(entry): entry for entry in services}, _oldest_engine(nodes)

    def completed(name: str, service: Entry) -> Entry:
        late, entry = defaults[name], running.get(name)
        if entry is None or name in restarts or not is_image(image_of(entry), str(service.get("image"))):
            return with_defaults(service, (default for default in late.wanted if default.engine <= engine))
        kept = (default for default in late.unset if value_at(entry["Spec"], default.field) == default.seconds * _NANO)
        return with_defaults(service, kept)

    def completed_stack(stack: Deployment) -> Deployment:
        own = {name: completed(f"{stack.name}_{name}", service) for name, service in stack.document["services"].items()}
        return replace(stack, document={**stack.document, "services": own})

    return [completed_stack(stack) for stack in stacks]


def _oldest_engine(nodes: Sequence[Entry]) -> int:
    """Return its major version. A node that has not described itself yet does not count."""
    versions = (value_at(node, ("Description", "Engine", "EngineVersion")) or "" for node in nodes)
    return min((int(major[0]) for version in versions if (major := re.match(r"\d+", version))), default=0)
