"""SwarmNode: the swarm membership of a host, which joins after it is in Consul and is drained before it leaves."""

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from typing import Any

import pulumi
from pulumi.dynamic import DiffResult, Resource

from metalswarm.providers.leaving import await_successors, leave_swarm
from metalswarm.providers.properties import spec_of
from metalswarm.providers.resource import HostResource
from metalswarm.rollout.change import joins_again
from metalswarm.runtime.provider.process import process
from metalswarm.swarm.spec import MEMBER, NodeSpec, may_displace_tasks


class SwarmNodeProvider(HostResource):
    inputs = NodeSpec
    starts_with_host = True
    replaces = ("parent_id", "consul", "cluster")
    disruptive = frozenset({"access", "membership", "swarm"})
    evicts = True

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['parent_id']}/swarm/{props['cluster']}"

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        found = super().diff(id_, olds, news)
        if not found.changes:
            process.note_settled(str(news["host"]))
        return found

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.cluster.rollout_state.trials import Layer
        from metalswarm.features.service import enter_service, finish_demotion, leave_service, returning_on_failure
        from metalswarm.locks import between_releases
        from metalswarm.rollout.rolling import rolling
        from metalswarm.swarm.membership.join import ensure_node
        from metalswarm.swarm.record import ReachedRecord
        from metalswarm.volumes.updating.update import ClusterVolumes

        ctx, spec = process.ctx(str(props["owner"])), spec_of(NodeSpec, props)
        # The host leaves the old swarm for a new one only after the data of the only manager was abandoned.
        former = str(before.get("swarm_id") or "") if props.get("rejoin") else ""
        ctx.departures.note_joining(str(props["host"]), str(props["cluster"]))
        record = ReachedRecord(
            ctx,
            spec.cluster,
            host=spec.host,
            access=spec.access,
            identity=spec.identity,
            timeout=ctx.fleet.deadlines.consul,
        )
        known, stays = bool(before.get("node_id")), not joins_again(before, props)
        spec = replace(spec, former=former or None, known=known, stays=stays)

        @contextmanager
        def disrupt(why: str) -> Iterator[None]:
            with rolling(ctx, spec.host, spec.access, Layer.SWARM) as begin, begin(why):
                yield

        volumes = ClusterVolumes(ctx, spec.cluster, process.warn)
        is_edited = any(before.get(key) != props.get(key) for key in ("availability", "labels", "role"))
        may_displace = known and not former and (is_edited or may_displace_tasks(before.get("membership") or ""))
        if may_displace:
            volumes.refit(spec.host, before.get("swarm_id"))
        drains = known and spec.availability == "drain"
        # A release and a change of labels or role could otherwise each count on the replica that the other one stops.
        needs_turn = drains or (may_displace and ctx.declared_minimums(ctx, spec.cluster))
        turn = between_releases(ctx, spec.cluster, spec.host) if needs_turn else nullcontext()
        with turn, returning_on_failure(ctx, spec.access, spec.cluster):
            if drains:
                leave_service(ctx, spec.access, spec.cluster)
            before_edit = None if known else partial(volumes.refit_found, spec.host)
            report = ensure_node(ctx, spec, record, disrupt=disrupt, before_edit=before_edit)
        enter_service(ctx, spec.access, spec.cluster)
        if before.get("role") == "manager":
            finish_demotion(ctx, spec.access, spec.cluster)
        volumes.rejoin(spec.host, report.swarm)
        return {"swarm_id": report.swarm, "node_id": report.node, "endpoint": report.endpoint, "membership": MEMBER}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.swarm.managers import observe_node

        spec = spec_of(NodeSpec, props)
        seen = observe_node(process.ctx(str(props["owner"])), spec)
        for line in seen.differences:
            process.say_once(f"{props['cluster']} {line}", f"{props['cluster']}: {line}")
        return {"membership": seen.compare(spec, props.get("node_id"))}

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        return ("membership",) if olds.get("membership") not in (None, MEMBER) else ()

    def end(self, id_: str, seen: dict[str, Any]) -> None:
        await_successors(seen)
        super().end(id_, seen)

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.features.service import finish_demotion

        spec, ctx = spec_of(NodeSpec, props), process.ctx(str(props["owner"]))
        leave_swarm(ctx, props, identity=spec.identity, spec=spec)
        if props.get("role") == "manager":
            finish_demotion(ctx, spec.access, spec.cluster)


class SwarmNode(Resource, module="metalswarm", name="SwarmNode"):
    """Outputs: `swarm_id`, `node_id`, `endpoint` (managers), `membership`."""

    swarm_id: pulumi.Output[str]
    node_id: pulumi.Output[str]
    endpoint: pulumi.Output[str]
    membership: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        computed = dict.fromkeys(("swarm_id", "node_id", "endpoint", "membership"))
        super().__init__(SwarmNodeProvider(), name, {**props, **computed}, opts)
