"""Registration of a host with its cluster's container manager, and its removal."""

from collections.abc import Collection
from dataclasses import replace

from metalswarm.advice import on_host
from metalswarm.cluster.verdict import Refuse, Wait
from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError, PlanRefused
from metalswarm.host.data import record_data, refuse_lost_data
from metalswarm.host.service import stop
from metalswarm.locks import cluster_lock, timeout
from metalswarm.machine.fencing import reach_leaver
from metalswarm.settings.spec import ClusterSpec
from metalswarm.ssh.session import Ssh
from metalswarm.stackengine.api import (
    DATA_FOLDER,
    UNIT,
    clear_node,
    install_node,
    observe_settings,
    open_api,
    require_stackengine,
)
from metalswarm.stackengine.driver import (
    NodeSettings,
    RingState,
    Start,
    decide_seed,
    is_outlived,
    missing_registrations,
    removal_waits_for,
)
from metalswarm.stackengine.ring import (
    START_RING,
    RingRecord,
    needs_rekey,
    node_api,
    observe_ring,
    open_ring_record,
    rekey,
    wanted_admins,
)
from metalswarm.stackengine.spec import ManagerNodeResult, ManagerNodeSpec
from metalswarm.wait import Deadline, Pending, wait_until


def remove_manager_node(ctx: Context, spec: ManagerNodeSpec, *, destroying_cluster: bool) -> None:
    """Deregister the host from its container manager and delete the node's files.

    A ring member leaves only when the other wanted members are active. The ring also deregisters a host that does not
    answer within the deadline `evict`. Succeeds if the host is already removed.

    :param destroying_cluster: skip the deregistration, because the whole cluster is destroyed.
    :raises PlanRefused: it is the last ring member, and the cluster is not destroyed.
    :raises ClusterError: no other ring member was ready, or none deregistered the host, within the deadline `manager`.
    """
    require_stackengine(spec.driver)
    ssh = reach_leaver(ctx, spec.access, instead="the container manager deregisters it")
    cluster = ctx.fleet.clusters.get(spec.cluster)
    if cluster is not None and not cluster.container_managers:
        # The settings have no container manager any more (`manager.driver: none`), so no ring member remains to ask.
        with open_ring_record(ctx, spec.cluster) as record:
            record.remove(spec.host)
    elif not destroying_cluster:
        if spec.admin:
            _leave_ring(ctx, cluster, spec, ssh)
        else:
            _deregister(ctx, cluster, spec, ssh)
    if ssh is not None:
        clear_node(ssh, deadline=ctx.run.deadline(ctx.fleet.deadlines.manager))


def _leave_ring(ctx: Context, cluster: ClusterSpec | None, spec: ManagerNodeSpec, ssh: Ssh | None) -> None:
    """Wait for the other ring members without the cluster lock, because they need the lock to register."""
    limits, members = ctx.fleet.deadlines, max(1, len(wanted_admins(ctx, spec.cluster)))
    # The replacement may have to be installed and to join the swarm first.
    whole = ctx.run.deadline(timeout(ctx, spec.cluster) + members * limits.manager)
    while True:
        with open_ring_record(ctx, spec.cluster) as record:
            names = _others(ctx, spec, record.read())
        _await_permission(ctx, spec, names, whole)
        with cluster_lock(
            "stackengine", spec.cluster, host=spec.host, deadline=ctx.run.deadline(members * limits.manager)
        ):
            # Another ring member may have left while this one waited for the lock.
            if isinstance(_ask_ring(ctx, spec, names, ctx.run.deadline(limits.manager)), str):
                _deregister(ctx, cluster, spec, ssh)
                return


def _others(ctx: Context, spec: ManagerNodeSpec, recorded: Collection[str]) -> list[str]:
    """Return the other hosts that may be ring members."""
    return reachable_hosts(ctx, sorted({*wanted_admins(ctx, spec.cluster), *recorded}), without=spec.host)


def _deregister(ctx: Context, cluster: ClusterSpec | None, spec: ManagerNodeSpec, ssh: Ssh | None) -> None:
    # The current key, because it may have changed since the spec was made.
    key = ctx.credentials.manager_key(cluster.manager.key if cluster is not None else spec.key)
    with open_ring_record(ctx, spec.cluster) as record:
        deadline = ctx.run.deadline(ctx.fleet.deadlines.manager)
        names = _others(ctx, spec, record.read())
        _await_permission(ctx, spec, names, deadline)
        if ssh is not None:
            # Stop the node first, so that it does not register again.
            stop(ssh, UNIT, deadline=deadline)

        def remove() -> bool | Pending:
            through = _ask_ring(ctx, spec, names, deadline)
            if isinstance(through, Pending):
                return through
            with node_api(ctx, through, key, deadline=deadline) as api:
                api.remove(spec.host)
            return True

        wait_until(
            f"the container manager has deregistered {spec.host}",
            remove,
            deadline=deadline,
            next_step=START_RING,
            host=spec.host,
            # The ring member may be leaving itself. Then the next one is asked.
            passing=(ClusterError, HostError),
        )
        _await_forgotten(ctx, spec, key, names, deadline)
        record.remove(spec.host)


def _await_permission(ctx: Context, spec: ManagerNodeSpec, names: list[str], deadline: Deadline) -> None:
    """Wait until the host may leave."""
    wait_until(
        f"{spec.host} may leave the container manager",
        lambda: _ask_ring(ctx, spec, names, deadline),
        deadline=deadline,
        next_step=START_RING,
        host=spec.host,
    )


def _ask_ring(ctx: Context, spec: ManagerNodeSpec, names: list[str], deadline: Deadline) -> str | Pending:
    """Return a ring member that can deregister the host now, or the reason to wait."""
    key = ctx.credentials.manager_key(spec.key)
    ring, failures = observe_ring(ctx, names, key, deadline=deadline)
    nodes = next(iter(ring.values()), ())
    wanted = frozenset(wanted_admins(ctx, spec.cluster))
    verdict = removal_waits_for(spec.host, admin=spec.admin, wanted=wanted, nodes=nodes)
    if isinstance(verdict, Refuse):
        raise PlanRefused(verdict.reason, host=spec.host, next_step=verdict.next_step)
    if not ring:
        return Pending("; ".join(failures) or "the cluster has no other ring member")
    return Pending(verdict.reason) if isinstance(verdict, Wait) else next(iter(ring))


def _await_forgotten(ctx: Context, spec: ManagerNodeSpec, key: str, names: list[str], deadline: Deadline) -> None:
    def probe() -> bool | Pending:
        ring, _ = observe_ring(ctx, names, key, deadline=deadline)
        still = [name for name, nodes in ring.items() if any(node.name == spec.host for node in nodes)]
        return Pending(f"still listed by {', '.join(still)}") if still else True

    wait_until(
        f"the container manager no longer lists {spec.host}",
        probe,
        deadline=deadline,
        next_step=START_RING,
        host=spec.host,
    )


def ensure_manager_node(ctx: Context, spec: ManagerNodeSpec) -> ManagerNodeResult:
    """Install the host's node and register it with the ring. Idempotent.

    Ring members register one at a time: the first founds the ring, and each next one registers with an existing member.
    Other nodes register in parallel. After a key change, all running nodes accept the new key before any of them
    restarts.

    :raises PlanRefused: the driver is `none`.
    :raises HostError: the host, the download or the unit failed, or the node's data is gone.
    :raises ClusterError: no ring member answers, or the registration is incomplete, within the deadline `manager`.
    """
    require_stackengine(spec.driver)
    key = ctx.credentials.manager_key(spec.key)
    ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))
    if spec.known:
        refuse_lost_data(ssh, DATA_FOLDER)
    seconds = ctx.fleet.deadlines.manager * max(1, len(wanted_admins(ctx, spec.cluster)))
    if not spec.admin and (running := observe_settings(ssh)) and running.admin:  # it steps down from the ring
        remove_manager_node(ctx, replace(spec, admin=True), destroying_cluster=False)
    if needs_rekey(ssh, key):
        with cluster_lock("stackengine", spec.cluster, host=spec.host, deadline=ctx.run.deadline(seconds)):
            rekey(ctx, spec, key)
    with open_ring_record(ctx, spec.cluster) as record:
        if not spec.admin:
            return _bring(ctx, ssh, spec, key, record)
        # Without the lock, which the ring member that must answer may need: a killed run has not started it.
        _await_decision(ctx, ssh, spec, key, record, ctx.run.deadline(seconds))
        with cluster_lock("stackengine", spec.cluster, host=spec.host, deadline=ctx.run.deadline(seconds)):
            report = _bring(ctx, ssh, spec, key, record)
            record.add(spec.host, spec.address)
            return report


def _bring(ctx: Context, ssh: Ssh, spec: ManagerNodeSpec, key: str, record: RingRecord) -> ManagerNodeResult:
    limit = ctx.fleet.deadlines.manager
    decision, outlived = _await_decision(ctx, ssh, spec, key, record, ctx.run.deadline(limit))
    ctx.run.progress(f"{spec.host}: container manager: {decision.reason}")
    if spec.admin and decision.seed is None:
        # Recorded before the ring exists, so that after a crash no other host founds a second ring.
        record.add(spec.host, spec.address)
    if outlived:
        ctx.run.progress(f"{spec.host}: container manager: deregistered while offline; deleting its old data")
        clear_node(ssh, deadline=ctx.run.deadline(limit))
    settings = NodeSettings(key, spec.admin, decision.seed, spec.address, spec.artifact)
    install_node(ssh, settings, deadline=ctx.run.deadline(limit))
    version = _await_registration(ctx, ssh, spec, key, ctx.run.deadline(limit))
    record_data(ssh, DATA_FOLDER)
    return ManagerNodeResult(spec.host, spec.cluster, spec.admin, version)


def _await_decision(
    ctx: Context, ssh: Ssh, spec: ManagerNodeSpec, key: str, record: RingRecord, deadline: Deadline
) -> tuple[Start, bool]:
    """Return how to start the node, and True if its old data must be deleted first."""

    def probe() -> tuple[Start, bool] | Pending:
        recorded = frozenset(name for name in record.read() if name == spec.host or _may_live(ctx, name))
        ring, failures = observe_ring(ctx, _others(ctx, spec, recorded), key, deadline=deadline)
        reachable = {name: ctx.access(name).address for name in ring}
        running = observe_settings(ssh)
        leaving = frozenset(reachable) - frozenset(wanted_admins(ctx, spec.cluster))
        decision = decide_seed(RingState(spec.host, spec.address, spec.admin, running, reachable, recorded, leaving))
        if isinstance(decision, Wait):
            return Pending("; ".join([decision.reason, *failures]))
        return decision, is_outlived(spec.host, running, ring, recorded=recorded)

    login = f'eval "$(metalswarm consul {spec.cluster} --policy global-management)"'
    forget = f"{login} && consul kv delete -recurse metalswarm/{spec.cluster}/ring/"
    return wait_until(
        f"a ring member can register {spec.host}",
        probe,
        deadline=deadline,
        next_step=f"{START_RING}. If the ring is lost for good: `{forget}`",
        host=spec.host,
    )


def _may_live(ctx: Context, name: str) -> bool:
    facts = ctx.fleet.facts(name)
    return facts is not None and not facts.lost


def _await_registration(ctx: Context, ssh: Ssh, spec: ManagerNodeSpec, key: str, deadline: Deadline) -> str:
    others = [name for name in wanted_admins(ctx, spec.cluster) if name != spec.host]

    def probe() -> str | Pending:
        try:
            with open_api(ssh, key) as api:
                version, own = api.version(), api.nodes()
        except ClusterError as error:
            return Pending(f"{error.what} ({error.seen})")
        ring, _ = observe_ring(ctx, others, key, deadline=deadline)
        missing = missing_registrations(spec.host, admin=spec.admin, address=spec.address, own=own, ring=ring)
        return Pending("; ".join(missing)) if missing else version

    return wait_until(
        f"{spec.host} is registered with every ring member",
        probe,
        deadline=deadline,
        next_step=f"run {on_host(spec.host, 'systemctl restart stackengine')}",
        host=spec.host,
    )
