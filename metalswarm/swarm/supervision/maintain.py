"""Operations on a whole swarm: rotation of join tokens and CA, and rebalancing of services."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from metalswarm.actions import Action, Verb
from metalswarm.advice import on_host
from metalswarm.consul.plan import is_behind
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi, EngineRefused
from metalswarm.errors import ClusterError
from metalswarm.locks import cluster_lock
from metalswarm.model.labels import REBALANCE_LABEL
from metalswarm.model.node import Node
from metalswarm.settings.sections.swarm import Identity
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.supervision.durations import (
    own_update_seconds,
)
from metalswarm.swarm.supervision.services import diagnose
from metalswarm.swarm.tasks.forced_update import replace_tasks
from metalswarm.swarm.tasks.placement import gaining
from metalswarm.wait import Deadline, Pending, wait_until

# Labels of the swarm. They are written in the same request as the rotation, so each number rotates exactly once.
JOIN_LABEL = "metalswarm.join"
CA_LABEL = "metalswarm.ca"


def rotate_swarm(ctx: Context, cluster: str, *, join: int = 1, ca: int = 1) -> str:
    """Rotate the swarm's join tokens and CA to the wanted rotation numbers. No node has to leave.

    The cluster lock keeps managers from joining with an outdated token.

    :param join: rotation number of the join tokens.
    :param ca: rotation number of the swarm's CA.
    :returns: rotation steps that will finish without another run; empty if there are none.
    :raises ClusterError: not within the deadline `swarm`.
    """
    many = len(ctx.fleet.clusters[cluster].managers) if cluster in ctx.fleet.clusters else 1
    mine = ctx.run.deadline(ctx.fleet.deadlines.swarm * max(1, many))
    with cluster_lock("swarm", cluster, host=cluster, deadline=mine):
        deadline = ctx.run.deadline(ctx.fleet.deadlines.swarm)
        _update(ctx, cluster, JOIN_LABEL, join, deadline)
        _update(ctx, cluster, CA_LABEL, ca, deadline)
    return _await_authority(ctx, cluster, deadline) if ca > 1 else ""


def _update(ctx: Context, cluster: str, label: str, wanted: int, deadline: Deadline) -> None:
    def probe(api: DockerApi) -> bool | Pending:
        swarm = api.swarm()
        if not is_behind((swarm["Spec"].get("Labels") or {}).get(label), wanted):
            return True
        result = _rotate(api, swarm, label, wanted)
        if isinstance(result, Pending):
            return result
        ctx.run.progress(f"{cluster}: rotated {'the join tokens' if label == JOIN_LABEL else 'the CA'} of the swarm")
        return True

    _ask(ctx, cluster, "the swarm accepts the rotation", probe, deadline)


def has_old_authority(ctx: Context, cluster: str, ca: int) -> bool:
    """Return True if a manager answers, and its swarm lacks that rotation of the CA, as after a restore."""
    with ReachableManagers(ctx, cluster).open(None) as found:
        return found is not None and is_behind(found[0].swarm_labels().get(CA_LABEL), ca)


def revoke_restored_tokens(api: DockerApi, identity: Identity, deadline: Deadline) -> bool:
    """Replace the join tokens of a restored swarm if a rotation has revoked them. Return True if it has."""

    def probe() -> bool | Pending:
        return _rotate(api, api.swarm(), JOIN_LABEL, identity.join)

    labels = api.swarm_labels()
    if not (is_behind(labels.get(JOIN_LABEL), identity.join) or is_behind(labels.get(CA_LABEL), identity.swarm)):
        return False
    return wait_until("the swarm accepts new join tokens", probe, deadline=deadline, passing=PASSING_ERRORS)


def _rotate(api: DockerApi, swarm: Mapping[str, Any], label: str, number: int) -> bool | Pending:
    """Rotate the join tokens or the CA, and write the rotation number into its label."""
    tokens = label == JOIN_LABEL
    spec = swarm["Spec"] if tokens else _forced(swarm["Spec"])
    labels = {**(spec.get("Labels") or {}), label: str(number)}
    try:
        api.swarm_update(int(swarm["Version"]["Index"]), {**spec, "Labels": labels}, rotate_tokens=tokens)
    except EngineRefused as error:
        if error.is_outdated:
            return Pending("the swarm was changed at the same time")
        raise
    return True


def _forced(spec: Mapping[str, Any]) -> Mapping[str, Any]:
    # Source: Docker Engine API, CAConfig.ForceRotate: each increase of this counter creates a new root CA.
    config = dict(spec.get("CAConfig") or {})
    return {**spec, "CAConfig": {**config, "ForceRotate": int(config.get("ForceRotate") or 0) + 1}}


def _await_authority(ctx: Context, cluster: str, deadline: Deadline) -> str:
    """Wait until every ready node has a certificate of the new CA. Other nodes get theirs when they return."""
    what = f"every node of {cluster} has a certificate of the new CA"
    return str(_ask(ctx, cluster, what, lambda api: authority_left(api.swarm(), api.nodes()), deadline))


def authority_left(swarm: Mapping[str, Any], nodes: Sequence[Node]) -> str | Pending:
    """Return the reason for an unfinished CA rotation, an empty string if it is finished, or Pending.

    During the rotation all nodes trust the old CA, and the swarm reports the issuer of new certificates. After it all
    nodes trust the new CA.

    Source: swarmkit, ca/certificates.go (IssuerFromAPIRootCA) and ca/reconciler.go; docker/cli,
    cli/command/swarm/progress.
    """
    shared = swarm.get("TLSInfo") or {}
    rotating = bool(swarm.get("RootRotationInProgress"))
    field = "CertIssuerPublicKey" if rotating else "TrustRoot"
    behind = {node.name or node.id: node.ready for node in nodes if node.tls.get(field) != shared.get(field)}
    if not behind:
        return Pending("the managers are switching to the new CA") if rotating else ""
    ready = sorted(name for name, is_ready in behind.items() if is_ready)
    if ready:
        return Pending(f"not yet: {', '.join(ready)}")
    return f"the swarm's old CA stays trusted until {', '.join(sorted(behind))} is ready or removed"


def _ask(ctx: Context, cluster: str, what: str, probe: Callable[[DockerApi], Any], deadline: Deadline) -> Any:
    managers = ReachableManagers(ctx, cluster)

    def look() -> Any:
        with managers.open(None) as found:
            return probe(found[0]) if found is not None else Pending(managers.seen)

    return wait_until(
        what,
        look,
        deadline=deadline,
        fail=lambda late, seen: ClusterError(
            late,
            seen=seen,
            next_step=managers.next_step if seen == managers.seen else "run `pulumi up` again, which continues this",
        ),
        host=cluster,
        passing=PASSING_ERRORS,
    )


def rebalance(ctx: Context, cluster: str, joined: Collection[str]) -> tuple[str, ...]:
    """Redistribute services over new nodes with a forced update. Return the names of the services.

    An interrupted run can be repeated.

    :param joined: hosts that have become available for tasks.
    :raises ClusterError: no manager answers, or a service's update stopped or took too long.
    """
    deadline = ctx.run.deadline(ctx.fleet.deadlines.swarm)
    managers = ReachableManagers(ctx, cluster)
    with cluster_lock("swarm", cluster, host=cluster, deadline=deadline), managers.open(None) as found:
        if found is None:
            raise ClusterError(
                f"no manager of {cluster} answers, so no service was moved to {', '.join(sorted(joined))}",
                seen=managers.seen,
                next_step=managers.next_step,
            )
        manager = found[0]
        swarm = manager.snapshot(manager.services())
        chosen = gaining(swarm.services, swarm.tasks, swarm.nodes, joined)
        for service in chosen:
            ctx.run.progress(f"{cluster}: redistributing {service.name} ({service.replicas} replicas)")
            ctx.run.record(Action(Verb.REBALANCE, cluster, service.name))
            _spread(ctx, cluster, manager, service.id)
    return tuple(service.name for service in chosen)


def _spread(ctx: Context, cluster: str, manager: DockerApi, id_: str) -> None:
    if (service := manager.service(id_)) is None:
        return
    if not replace_tasks(manager, service):
        ctx.run.progress(f"{service.name}: skipped, because another update is running")
        return
    deadline = ctx.run.deadline(ctx.fleet.deadlines.drain + own_update_seconds(service, nodes=0))

    def probe() -> bool | Pending:
        if (now := manager.service(id_)) is None:
            return True
        if now.has_failed_update:
            problem, cure = diagnose(ctx, cluster, manager, now)
            exclude = f"docker service update --label-add {REBALANCE_LABEL}=false {service.name}"
            raise ClusterError(
                f"{service.name} was not redistributed: {problem}",
                next_step=f"{cure}; or exclude it: {on_host(manager.host, exclude)}",
            )
        return now.update_state == "completed" or Pending(now.update_state or "not started")

    wait_until(
        f"{service.name} is redistributed",
        probe,
        deadline=deadline,
        fail=lambda late, seen: ClusterError(late, seen=seen, next_step=diagnose(ctx, cluster, manager, service)[1]),
        passing=PASSING_ERRORS,
    )
