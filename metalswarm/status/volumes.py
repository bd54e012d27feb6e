"""Local volumes of a cluster, with their hosts and stale copies."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.settings.spec import ClusterSpec
from metalswarm.status.stacks import Problem
from metalswarm.volumes.copies import find_copies
from metalswarm.volumes.known import Known
from metalswarm.volumes.observe import Seen, observe
from metalswarm.volumes.spec import Copy
from metalswarm.volumes.survey import survey

__all__ = ["VolumeState", "VolumeStatus", "compare_volumes", "observe_volumes"]


class VolumeState(StrEnum):
    BOUND = "bound"
    UNUSED = "unused"
    NOT_YET = "not bound yet"
    NOT_BOUND = "not bound"
    MOVING = "moving"
    MISSING = "missing"


@dataclass(frozen=True)
class VolumeStatus:
    """A named local volume.

    :ivar hosts: the host with the current copy. A volume that is not bound has those on which it is used.
    :ivar stale: hosts with a stale copy.
    """

    name: str
    cluster: str
    hosts: tuple[str, ...]
    services: tuple[str, ...] = ()
    state: VolumeState = VolumeState.BOUND
    stale: tuple[str, ...] = ()

    def problems(self) -> Iterator[Problem]:
        what, host = f"volume {self.name} in {self.cluster}", ", ".join(self.hosts)
        if self.state is VolumeState.MOVING:
            yield Problem(
                f"{what}: its move has not finished; the data is on {host}",
                "run `pulumi up --refresh`, which continues",
            )
        elif self.state is VolumeState.MISSING:
            cure = "run `pulumi up --refresh`, which looks for the current copy"
            yield Problem(f"{what}: {host} does not have it any more", cure)

    def to_dict(self) -> dict[str, Any]:
        return asdict(self)


def observe_volumes(ctx: Context, cluster: ClusterSpec, api: DockerApi) -> tuple[VolumeStatus, ...]:
    """Ask a manager, and the members that have a copy."""
    seen = observe(api, ctx.fleet.owner)
    names = {*seen.bindings, *(name for one in seen.consumers for name in one.written)}
    if not names:
        return ()
    hosts = {host for one in seen.bindings.values() for host in (one.host, *one.stale)}
    hosts |= {host for one in seen.consumers if one.written for host in seen.used_on([one.name])}
    copies = find_copies(ctx, [host for host in hosts if host in cluster.hosts], names)
    bindable = survey(ctx, cluster.id, seen, Known(), ask_hosts=False).hosts
    return tuple(compare_volumes(cluster.name, seen, copies, bindable))


def compare_volumes(
    cluster: str, seen: Seen, copies: Mapping[str, Mapping[str, Copy]], bindable: Mapping[str, str]
) -> Iterator[VolumeStatus]:
    """Describe each volume. A recorded stale copy counts until its host says that it is deleted.

    :param copies: by volume and host.
    :param bindable: the host of each volume that is bound, or that the next update binds.
    """
    for name, found in sorted(copies.items()):
        services = tuple(one.name for one in seen.consumers if name in one.volumes)
        if (binding := seen.bindings.get(name)) is None:
            if Copy.REMOTE not in found.values():
                state = VolumeState.NOT_YET if name in bindable else VolumeState.NOT_BOUND
                yield VolumeStatus(name, cluster, tuple(sorted(seen.used_on(services))), services, state)
            continue
        copy, node = found.get(binding.host), seen.node_of(binding.host)
        if binding.is_moving:
            state = VolumeState.MOVING
        elif not services:
            state = VolumeState.UNUSED
        elif copy is Copy.STALE or (copy is Copy.ABSENT and node and node.id != binding.node):
            state = VolumeState.MISSING
        else:
            state = VolumeState.BOUND
        stale = tuple(host for host in binding.stale if found.get(host) not in (Copy.ABSENT, Copy.EMPTY))
        hosts = () if state is VolumeState.UNUSED and copy is Copy.ABSENT else (binding.host,)
        if hosts or stale:
            yield VolumeStatus(name, cluster, hosts, services, state, stale)
