"""Swarms that cannot be taken over as they are."""

import re
from collections.abc import Callable, Sequence

from metalswarm.commands.adopt.observe import HostState
from metalswarm.errors import PlanRefused
from metalswarm.host.marker import MarkerState
from metalswarm.settings.values.fields import is_name


def refuse_foreign(hosts: Sequence[HostState], owner: str) -> None:
    """Refuse hosts that belong to another stack.

    :raises PlanRefused: naming the first one.
    """
    for host in hosts:
        marker = host.marker
        if marker is None or marker.state is not MarkerState.CLAIMED or marker.owner == owner:
            continue
        project, _, stack = marker.owner.rpartition("/")
        raise PlanRefused(
            f"is claimed by {marker.owner}, so {owner} cannot take it over",
            host=host.node.name,
            next_step=f"run this command with `--stack {stack}` in the project {project}, or in an empty directory of "
            "that name; or remove the host from that stack first",
        )


def refuse_names(hosts: Sequence[HostState], typed: Callable[..., str]) -> None:
    """Refuse host names that the inventory cannot have.

    :param typed: gets an address and commands, and returns the line that runs them there.
    :raises PlanRefused: naming the first one.
    """
    seen: dict[str, HostState] = {}
    for host in hosts:
        name = host.node.name
        if not is_name(name):
            raise PlanRefused(
                f"the host name {name!r} is not valid in the inventory",
                seen=f"node {host.node.id}; allowed: lower-case letters, digits and inner hyphens",
                next_step=typed(host.address or host.node.address, *_rename(_valid(name))),
            )
        if name in seen:
            first = seen[name]
            raise PlanRefused(
                f"two nodes of the swarm have the name {name}: {first.node.id} and {host.node.id}",
                next_step=_separate(first, host, next(each for each in hosts if each.node.manager), typed),
            )
        seen[name] = host


def refuse_other_cluster(hosts: Sequence[HostState], cluster: str) -> None:
    """Refuse hosts whose certificates are of another cluster.

    :raises PlanRefused: naming the first one.
    """
    for host in hosts:
        if host.engine.cluster not in ("", cluster):
            raise PlanRefused(
                f"belongs to the cluster {host.engine.cluster}, as its certificate shows, not to {cluster}",
                host=host.node.name,
                next_step=f"add `--cluster {host.engine.cluster}` to this command",
            )


def _separate(first: HostState, second: HostState, manager: HostState, typed: Callable[..., str]) -> str:
    """Return the command after which two nodes no longer share a name: a node that is down is an old entry."""
    old = next((each.node for each in (first, second) if each.node.state == "down"), None)
    if old:
        return typed(manager.address or manager.node.address, f"docker node rm --force {old.id}")
    return typed(second.address or second.node.address, *_rename(f"{second.node.name}-2"))


def _rename(name: str) -> tuple[str, str]:
    return f"hostnamectl set-hostname {name}", "systemctl restart docker"


def _valid(name: str) -> str:
    return re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-") or "host"
