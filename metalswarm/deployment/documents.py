"""The last additions to the documents of a release, which depend on the images and on the swarm. No I/O."""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.image_volumes import Names, with_image_volumes
from metalswarm.compose.services.safe_updates import with_defaults
from metalswarm.compose.source import Source
from metalswarm.deployment.objects import Entry, name_of
from metalswarm.deployment.paused import with_versions

# API 1.44 has `start_interval`, but the first versions of Docker 25 do not pass it on to a task. 20.10 refuses it.
_FIRST_ENGINE = 26


@dataclass(frozen=True)
class Documents:
    """The Docker stacks of a release.

    :ivar written: their deployments without defaults.
    :ivar services, nodes: of the swarm, as the API lists them.
    :ivar restarts: services whose tasks are replaced according to the preview.
    """

    sources: Sequence[Source]
    written: Sequence[Deployment]
    services: Sequence[Entry] = field(repr=False)
    nodes: Sequence[Entry]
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

    def _takes_start_interval(self, service: str) -> bool:
        """Let a service that keeps its tasks also keep what it has, because a preview does not know the engines."""
        entry = next((entry for entry in self.services if name_of(entry) == service), None)
        if entry and service not in self.restarts:
            return _has_start_interval(entry)
        return _oldest_engine(self.nodes) >= _FIRST_ENGINE


def _has_start_interval(entry: Entry) -> bool:
    return bool((entry["Spec"]["TaskTemplate"]["ContainerSpec"].get("Healthcheck") or {}).get("StartInterval"))


def _oldest_engine(nodes: Sequence[Entry]) -> int:
    """Return its major version. A node that has not described itself yet does not count."""
    engines = ((node.get("Description") or {}).get("Engine") or {} for node in nodes)
    majors = (re.match(r"\d+", engine.get("EngineVersion") or "") for engine in engines)
    return min((int(major[0]) for major in majors if major), default=0)
