"""Departure of a host from its swarm when one of its resources is deleted."""

from collections.abc import Callable, Collection
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any

from metalswarm.cluster.quorum import abandons_data
from metalswarm.machine.plan import DeleteReason, is_destroying_cluster
from metalswarm.machine.spec import generation_of
from metalswarm.providers.properties import incarnation_of, pinned_access
from metalswarm.runtime.provider.process import process

if TYPE_CHECKING:
    from metalswarm.context import Context
    from metalswarm.settings.sections.swarm import Identity
    from metalswarm.settings.spec import ClusterSpec
    from metalswarm.swarm.spec import NodeSpec


def cluster_is_destroyed(ctx: Context, props: dict[str, Any]) -> bool:
    """Return True if the resource's whole cluster is being removed."""
    wanted = str(props["cluster"]) in ctx.fleet.clusters
    return is_destroying_cluster(process.leaving(str(props["host"])), cluster_wanted=wanted)


def last_is_given_up(ctx: Context, props: dict[str, Any], voters: Callable[[ClusterSpec], Collection[str]]) -> bool:
    """Return True if the cluster's only voter is replaced and its data abandoned.

    :param voters: returns the wanted voters of the resource's layer.
    """
    host, wanted = str(props["host"]), ctx.fleet.clusters.get(str(props["cluster"]))
    replaced = process.leaving(host) is DeleteReason.REPLACED
    return wanted is not None and replaced and abandons_data(wanted.override, voters(wanted), host)


def await_successors(props: dict[str, Any]) -> None:
    """Let a reinstalled manager, Consul server or ring member wait for new ones, before it takes its rollout slot.

    It cannot leave without them, and they may need that slot first, for example to restart Docker.
    """
    from metalswarm.rollout.successors import await_new_servers
    from metalswarm.swarm.membership.gates import await_new_managers

    host = str(props["host"])
    if process.leaving(host) is not DeleteReason.REPLACED or props.get("pending"):
        return
    ctx = process.ctx(str(props["owner"]))
    spec = ctx.fleet.hosts.get(host)
    stays = spec is not None and spec.assignment == props.get("cluster", props.get("assignment"))
    if not (spec and spec.cluster and stays) or spec.hold or ctx.slots.holds(host):
        return
    reinstalled = spec.generation > generation_of(incarnation_of(props))
    with ctx.slots.awaiting_others(host):
        if reinstalled or not spec.is_manager:
            await_new_managers(ctx, spec.cluster, host)
        if reinstalled:
            await_new_servers(ctx, spec.cluster, host)


def leave_swarm(
    ctx: Context,
    props: dict[str, Any],
    *,
    identity: Identity | None,
    spec: NodeSpec | None = None,
) -> None:
    """Remove the host from its cluster's swarm.

    :param props: outputs of the resource; its `cluster` names the swarm.
    :param identity: rotation numbers for the host's Consul agent; None if the cluster no longer exists.
    :param spec: spec of the SwarmNode; None when another resource of the host is deleted.
    """
    from metalswarm.features.service import leave_service, returning_on_failure
    from metalswarm.model.node import Role
    from metalswarm.settings.sections.swarm import SwarmSpec
    from metalswarm.stored.volume_records import forget_homes
    from metalswarm.swarm.membership.leave import ensure_removed
    from metalswarm.swarm.record import ReachedRecord
    from metalswarm.swarm.spec import NodeSpec
    from metalswarm.volumes.updating.update import ClusterVolumes

    host, cluster, access = str(props["host"]), str(props["cluster"]), pinned_access(props)
    facts = ctx.fleet.facts(host)
    if spec is None and facts is not None and facts.evict:
        # An evicted host keeps its resources. Its SwarmNode is updated after this one and ends the membership.
        return
    gone = cluster_is_destroyed(ctx, props)
    record = identity and ReachedRecord(
        ctx,
        cluster,
        host=host,
        access=access,
        identity=identity,
        # When the whole cluster is removed, other servers may be gone already, so only the host's own agent is asked.
        timeout=0 if gone else ctx.fleet.deadlines.evict,
    )

    def vacate(swarm: str) -> None:
        if not gone:
            handed.enter_context(returning_on_failure(ctx, access, cluster))
            leave_service(ctx, access, cluster)
        ClusterVolumes(ctx, cluster, process.warn).vacate(host, swarm)

    with ExitStack() as handed:
        ensure_removed(
            ctx,
            # Role and swarm settings do not matter for leaving.
            spec or NodeSpec(host, access, cluster, Role.WORKER, SwarmSpec()),
            record or None,
            destroying_cluster=gone,
            dead=process.is_given_up(str(props["owner"]), host),
            abandon_data=last_is_given_up(ctx, props, lambda wanted: wanted.managers),
            vacate=vacate,
        )
    if gone:
        forget_homes(ctx.fleet, cluster, Path.cwd())
