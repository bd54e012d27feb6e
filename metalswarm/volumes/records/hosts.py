"""The hosts of a cluster as places for volumes, from the settings, the swarm, and the progress of this update."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.compose.services.image_volumes import services_of, with_image_volumes
from metalswarm.compose.services.min_replicas import minimums_in
from metalswarm.compose.services.volumes import Consumer, consumers_in, custom_volumes
from metalswarm.compose.syntax.constraints import facts_of
from metalswarm.context import Context
from metalswarm.deployment.deploy import read_stacks
from metalswarm.deployment.image_volumes import image_notes, names_in_swarm
from metalswarm.grouping import grouped
from metalswarm.model.labels import HOST_LABEL
from metalswarm.settings.spec import Availability
from metalswarm.swarm.spec import merged_labels
from metalswarm.volumes.decisions.plan import find_related
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.spec import Host


@dataclass(frozen=True)
class Declared:
    """The Compose files of a cluster. A host may change before this update has deployed them.

    :ivar stacks: their documents, by Docker stack.
    :ivar custom: volumes with another driver or mount options.
    :ivar idle: services with `replicas: 0`.
    :ivar related: for each volume, the volumes whose host it prefers when it is new.
    :ivar minimums: of healthy replicas, by service.
    """

    stacks: Mapping[str, Mapping[str, Any]] = field(repr=False)
    services: list[Consumer]
    custom: set[str]
    idle: set[str]
    related: dict[str, frozenset[str]]
    minimums: dict[str, int]


@dataclass
class RunNotes:
    """Notes that the operations of one update share.

    :ivar erased: hosts that it has yet to reinstall.
    :ivar waiting: hosts that hold a rollout slot, but are unchanged until their volumes have moved.
    :ivar vacated: IDs of nodes that are about to leave, and must get no volume.
    :ivar remote: volumes with another driver or mount options, by cluster.
    :ivar declared: content of the Compose files, by cluster.
    :ivar deployed: services that the state has, by cluster.
    :ivar placed_early: clusters in which a service has got its new placement before its deployment.
    :ivar refused: clusters whose deployment was refused, so that their services keep their placement.
    :ivar cleared: hosts that have left their swarm without data that an installation would destroy.
    :ivar replicated: the cluster of each cleared host whose swarm has services with a minimum. These services may lose
        replicas meanwhile.
    :ivar silent: clusters whose managers did not answer before an installation.
    :ivar warn: shows a warning at the end of the update.
    """

    erased: set[str] = field(default_factory=set)
    waiting: set[str] = field(default_factory=set)
    vacated: set[str] = field(default_factory=set)
    remote: dict[str, set[str]] = field(default_factory=dict)
    declared: dict[str, Declared] = field(default_factory=dict)
    deployed: dict[str, Collection[str]] = field(default_factory=dict)
    placed_early: set[str] = field(default_factory=set)
    refused: set[str] = field(default_factory=set)
    cleared: set[str] = field(default_factory=set)
    replicated: dict[str, str] = field(default_factory=dict)
    silent: set[str] = field(default_factory=set)
    warn: Callable[[str], None] = lambda text: None


def read_declared(ctx: Context, cluster: str, seen: SwarmVolumes | None = None) -> Declared:
    """Read the Compose files, once in each update, and add the volumes of the images that this update has asked.

    :param seen: also add the volumes that the other services have from their images.
    """
    declared = ctx.shared(RunNotes).declared
    if cluster not in declared:
        has_stacks = ctx.fleet.clusters[cluster].has_stacks
        declared[cluster] = _declared_in(read_stacks(ctx, cluster, ctx.folder).normal if has_stacks else {})
    names = {**(names_in_swarm(seen.services) if seen else {}), **image_notes(ctx, cluster).names}
    if not any(names.values()):
        return declared[cluster]
    stacks = declared[cluster].stacks
    return _declared_in({stack: with_image_volumes(stack, normal, names) for stack, normal in stacks.items()})


def _declared_in(stacks: Mapping[str, Mapping[str, Any]]) -> Declared:
    return Declared(
        stacks=stacks,
        services=[service for stack in stacks.items() for service in consumers_in(*stack)],
        custom={name for stack in stacks.items() for name in custom_volumes(*stack)},
        idle={name for name, service in services_of(stacks).items() if not service.replicas},
        related=find_related(stacks),
        minimums={name: count for stack in stacks.items() for name, count in minimums_in(*stack).items()},
    )


def loses_member(ctx: Context, cluster: str, host: str) -> bool:
    """Return True if this update takes a member out of the swarm."""
    spec = ctx.fleet.hosts.get(host)
    return host in ctx.shared(RunNotes).erased or spec is None or spec.cluster != cluster


def is_busy(ctx: Context, host: str) -> bool:
    """Return True if this update is restarting or reinstalling a host."""
    return ctx.slots.holds(host) and not _has_stopped(ctx, host) and host not in ctx.shared(RunNotes).waiting


def _has_stopped(ctx: Context, host: str) -> bool:
    """Return True if this update has begun to change a host, and will not finish."""
    return ctx.slots.has_stopped(host) or (ctx.slots.holds(host) and ctx.slots.is_passed_over(host))


def _is_expected(ctx: Context, host: str) -> bool:
    """Return True if this update may still bring a host into service."""
    return is_busy(ctx, host) or not (ctx.is_settled(host) or ctx.slots.is_passed_over(host))


def list_hosts(ctx: Context, cluster: str, seen: SwarmVolumes) -> list[Host]:
    """Return the members of the settings, and the other nodes of the swarm."""
    notes = ctx.shared(RunNotes)
    tasks = grouped((host, consumer) for consumer in seen.consumers for host in seen.running_on(consumer.name))
    # Nodes that were joined by hand stay.
    found = {node.host: Host(node.host, node, keeps=HOST_LABEL not in node.labels) for node in seen.nodes}
    for spec in ctx.fleet.members(cluster):
        name, node, facts = spec.name, seen.node_of(spec.name), facts_of(spec)
        failed = ctx.slots.has_failed(name) or _has_stopped(ctx, name)
        usable = spec.availability is Availability.ACTIVE and not (spec.hold or spec.lost or failed)
        takes = bool(usable and node and node.open and node.id not in notes.vacated and not is_busy(ctx, name))
        found[name] = Host(
            name,
            node
            and replace(node, wanted_role=facts["node.role"], labels=merged_labels(node.labels, spec.labels, name)),
            facts,
            keeps=not spec.given_up and spec.availability is not Availability.DRAIN,
            takes=takes,
            comes=usable and not takes and _is_expected(ctx, name),
            erased=name in notes.erased,
            tasks=tuple(tasks.get(name, ())),
        )
    return list(found.values())
