"""ConsulMember: the Consul agent of a host. The host joins Consul before the swarm, and leaves it after the swarm."""

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from typing import Any

import pulumi
from pulumi.dynamic import Resource

from metalswarm.consul.spec import MemberSpec
from metalswarm.pki.renewal import CONSUL_RENEW_DAYS, is_due
from metalswarm.providers.leaving import cluster_is_destroyed, last_is_given_up, leave_swarm
from metalswarm.providers.members import admit_host, dismiss_host
from metalswarm.providers.properties import spec_of
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process


class ConsulMemberProvider(HostResource):
    inputs = MemberSpec
    starts_with_host = True
    replaces = ("parent_id", "engine", "cluster", "datacenter")
    # A stored member may lack `engine`. That is no change.
    quiet = ("engine", "host_key")
    evicts = True
    # New secrets and certificates need only a reload.
    disruptive = frozenset({"access", "artifact"})

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['parent_id']}/consul/{props['cluster']}"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.cluster.rollout_state.trials import Layer
        from metalswarm.consul.join import ensure_member
        from metalswarm.rollout.rolling import rolling

        ctx, spec = process.ctx(str(props["owner"])), spec_of(MemberSpec, props)
        if not before.get("node_id"):
            admit_host({}, props)
        with rolling(ctx, spec.host, spec.access, Layer.CONSUL) as disrupt:
            report = ensure_member(ctx, replace(spec, known=bool(before.get("node_id"))), disrupt=disrupt)
        dismiss_host(props)
        if report.unfinished:
            process.warn(f"{props['host']}: {report.unfinished}; the next `pulumi up` continues")
        return {
            "node_id": report.node_id,
            "membership": "passing",
            "not_after": report.not_after,
            "unfinished": report.unfinished,
        }

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.consul.state import observe_member

        spec = spec_of(MemberSpec, props)
        seen = observe_member(process.ctx(str(props["owner"])), spec)
        live = {"membership": seen.serf or "absent"}
        if seen.serf == "passing" and seen.server is not None and seen.server is not spec.server:
            live = {"membership": "server, wanted as client" if seen.server else "client, wanted as server"}
        return {**live, "not_after": seen.not_after} if seen.not_after else live

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        away = olds.get("membership") not in (None, "passing")
        due = is_due(olds.get("not_after"), datetime.now(UTC), days=CONSUL_RENEW_DAYS)
        wrong = {"membership": away, "not_after": due, "unfinished": bool(olds.get("unfinished"))}
        return tuple(name for name, is_wrong in wrong.items() if is_wrong)

    def end(self, id_: str, seen: dict[str, Any]) -> None:
        super().end(id_, seen)
        dismiss_host(seen)

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.consul.leave import remove_member

        ctx, spec = process.ctx(str(props["owner"])), spec_of(MemberSpec, props)
        abandoned = last_is_given_up(ctx, props, lambda cluster: cluster.consul_servers)
        destroying_cluster = cluster_is_destroyed(ctx, props) or abandoned
        remove_member(
            ctx,
            spec,
            destroying_cluster=destroying_cluster,
            leave=partial(leave_swarm, ctx, props, identity=spec.identity),
        )


class ConsulMember(Resource, module="metalswarm", name="ConsulMember"):
    """Outputs: `node_id` (unchanged by a reinstall), `membership` (gossip state: passing, critical, absent),
    `not_after` (end of its certificate), `unfinished` (why a rotation is not complete).
    """

    node_id: pulumi.Output[str]
    membership: pulumi.Output[str]
    not_after: pulumi.Output[str]
    unfinished: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        computed = dict.fromkeys(("node_id", "membership", "not_after", "unfinished"))
        super().__init__(ConsulMemberProvider(), name, {**props, **computed}, opts)
