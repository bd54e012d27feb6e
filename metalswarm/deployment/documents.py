"""The last additions to the documents of a release, which depend on the images and on the swarm. No I/O."""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.image_volumes import Names, with_image_volumes
from metalswarm.compose.services.safe_updates import with_defaults
from metalswarm.compose.source import Source
from metalswarm.deployment.paused import with_versions
from metalswarm.model.node import Node
from metalswarm.model.service import Service

# API 1.44 has `start_interval`, but the first versions of Docker 25 do not pass it on to a task. 20.10 refuses it.
_FIRST_ENGINE = 26


@dataclass(frozen=True)
class Documents:
    """The Docker stacks of a release.

    :ivar written: their deployments without defaults.
    :ivar services, nodes: of the swarm.
    :ivar restarts: services whose tasks are replaced according to the preview.
    """

    sources: Sequence[Source]
    written: Sequence[Deployment]
    services: Sequence[Service] = field(repr=False)
    nodes: Sequence[Node]
    restarts: Collection[str]
    seed: bytes = field(repr=False)

    def complete(self, name: str, image_volumes: Names) -> Deployment:
        """Return a stack with the volumes of its images, the defaults that suit its data, and its versions."""
        source = next(source for source in self.sources if source.name == name)
        stack = next(stack for stack in self.written if stack.name == name)
        document = with_defaults(source, with_image_volumes(name, stack.document, image_volumes))
        for key, service in document["services"].items():
            check = dict(service.get("healthcheck") or {})
            if check.pop("start_interval", None) and not self._takes_start_interval(f"{name}_{key}"):
                document["services"][key] = {**service, "healthcheck": check}
        return with_versions(replace(stack, document=document), self.seed)

    def _takes_start_interval(self, name: str) -> bool:
        """Let a service that keeps its tasks also keep what it has, because a preview does not know the engines."""
        service = next((service for service in self.services if service.name == name), None)
        if service and name not in self.restarts:
            return bool(service.start_interval)
        return _oldest_engine(self.nodes) >= _FIRST_ENGINE


def _oldest_engine(nodes: Sequence[Node]) -> int:
    """Return its major version. A node that has not described itself yet does not count."""
    majors = (re.match(r"\d+", node.engine_version) for node in nodes)
    return min((int(major[0]) for major in majors if major), default=0)
