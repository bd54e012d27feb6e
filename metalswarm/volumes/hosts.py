"""The hosts of a cluster as places for volumes, from the settings, the swarm, and the progress of this update."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace
from pathlib import Path

from metalswarm.compose.constraints import facts_of
from metalswarm.compose.volumes import Consumer, consumers_in, custom_volumes
from metalswarm.context import Context
from metalswarm.deployment.deploy import read_stacks
from metalswarm.settings.spec import HOST_LABEL, Availability
from metalswarm.swarm.spec import merged_labels
from metalswarm.volumes.observe import Seen
from metalswarm.volumes.spec import Host

__all__ = ["RunNotes", "idle_services", "is_busy", "list_hosts", "wanted_services"]


@dataclass
class RunNotes:
    """Notes that the operations of one update share.

    :ivar erased: hosts that it has yet to reinstall.
    :ivar waiting: hosts that hold a rollout slot, but are unchanged until their volumes have moved.
    :ivar vacated: IDs of nodes that are about to leave, and must get no volume.
    :ivar remote: volumes with another driver or mount options, by cluster.
    :ivar wanted: services of the Compose files, by cluster.
    :ivar custom: volumes to which those files give another driver or mount options, by cluster.
    :ivar idle: services to which those files give no replicas, by cluster.
    :ivar deployed: services that the state has, by cluster.
    :ivar cleared: hosts that have left their swarm without data that an installation would destroy.
    :ivar silent: clusters whose managers did not answer before an installation.
    :ivar warn: shows a warning at the end of the update.
    """

    erased: set[str] = field(default_factory=set)
    waiting: set[str] = field(default_factory=set)
    vacated: set[str] = field(default_factory=set)
    remote: dict[str, set[str]] = field(default_factory=dict)
    wanted: dict[str, list[Consumer]] = field(default_factory=dict)
    custom: dict[str, set[str]] = field(default_factory=dict)
    idle: dict[str, set[str]] = field(default_factory=dict)
    deployed: dict[str, Collection[str]] = field(default_factory=dict)
    cleared: set[str] = field(default_factory=set)
    silent: set[str] = field(default_factory=set)
    warn: Callable[[str], None] = lambda text: None

    def close(self) -> None:
        """Do nothing: the notes hold no connection."""


def wanted_services(ctx: Context, cluster: str, root: Path) -> list[Consumer]:
    """Return the services of the Compose files. A host may change before this update has deployed them."""
    notes = ctx.shared(RunNotes)
    if cluster not in notes.wanted:
        stacks = read_stacks(ctx, cluster, root).normal if ctx.fleet.clusters[cluster].has_stacks else {}
        notes.custom[cluster] = {name for each in stacks.items() for name in custom_volumes(*each)}
        notes.idle[cluster] = {
            f"{stack}_{name}"
            for stack, normal in stacks.items()
            for name, service in (normal.get("services") or {}).items()
            if int((service.get("deploy") or {}).get("replicas", 1)) == 0
        }
        notes.wanted[cluster] = [one for each in stacks.items() for one in consumers_in(*each)]
    return notes.wanted[cluster]


def idle_services(ctx: Context, cluster: str) -> set[str]:
    """Return the services that have `replicas: 0` in the Compose files."""
    wanted_services(ctx, cluster, ctx.folder)
    return ctx.shared(RunNotes).idle[cluster]


def is_busy(ctx: Context, host: str) -> bool:
    """Return True if this update is restarting or reinstalling a host."""
    return ctx.slots.holds(host) and not ctx.slots.has_stopped(host) and host not in ctx.shared(RunNotes).waiting


def list_hosts(ctx: Context, cluster: str, seen: Seen) -> list[Host]:
    """Return the members of the settings, and the other nodes of the swarm."""
    notes = ctx.shared(RunNotes)
    tasks: dict[str, list[Consumer]] = {}
    for consumer in seen.consumers:
        for host in seen.running_on(consumer.name):
            tasks.setdefault(host, []).append(consumer)
    # Nodes that were joined by hand stay.
    found = {node.host: Host(node.host, node, keeps=HOST_LABEL not in node.labels) for node in seen.nodes}
    for spec in ctx.fleet.members(cluster):
        name, node, facts = spec.name, seen.node_of(spec.name), facts_of(spec)
        failed = ctx.slots.has_failed(name) or ctx.slots.has_stopped(name)
        usable = spec.availability is Availability.ACTIVE and not (spec.hold or spec.lost or failed)
        takes = bool(usable and node and node.open and node.id not in notes.vacated and not is_busy(ctx, name))
        found[name] = Host(
            name,
            node and replace(node, role=facts["node.role"], labels=merged_labels(node.labels, spec.labels, name)),
            facts,
            keeps=not spec.given_up and spec.availability is not Availability.DRAIN,
            takes=takes,
            comes=usable and not takes and (is_busy(ctx, name) or not ctx.is_settled(name)),
            erased=name in notes.erased,
            tasks=tuple(tasks.get(name, ())),
        )
    return list(found.values())
