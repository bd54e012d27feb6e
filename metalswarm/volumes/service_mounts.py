"""The mounts of a service in a swarm."""

from metalswarm.compose.volumes import Mount
from metalswarm.volumes.observe import Seen, _mount


def mounts_of(seen: Seen, service: str) -> list[Mount]:
    container = seen.entries[service]["Spec"]["TaskTemplate"].get("ContainerSpec") or {}
    return [*map(_mount, container.get("Mounts") or ())]
