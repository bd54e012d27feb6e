"""Conditions for demoting a manager, and the wait for a complete set of managers."""

from metalswarm.cluster.quorum import Rule, majority, waives
from metalswarm.cluster.rollout_state.slots import FailedHosts
from metalswarm.context import Context
from metalswarm.errors import ClusterError
from metalswarm.locks import timeout
from metalswarm.model.node import Role
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.state import View
from metalswarm.wait import Pending, wait_until


def missing_managers(ctx: Context, cluster: str, view: View, *, but: str) -> tuple[str, ...]:
    """Return the wanted managers that are not yet ready and reachable. Ignore `but` and hosts on hold or lost."""
    spec = ctx.fleet.clusters.get(cluster)
    expected = [name for name in (spec.managers if spec else ()) if name != but and not _is_out(ctx, name)]
    healthy = {node.host for node in view.nodes if node.ready and node.reachable}
    return tuple(name for name in expected if name not in healthy)


def before_demotion(ctx: Context, cluster: str, view: View, *, host: str, node: str | None, asked: str) -> str | None:
    """Return the reason why a manager may not be demoted yet, or None.

    If the settings override `quorum`, missing managers are ignored. Raft itself still protects the majority.

    :param host: host of the manager.
    :param node: node ID from the host's engine; None for a dead host.
    :param asked: host of the manager that returned `view`.
    :raises ClusterError: a missing manager will not be created in this run.
    """
    missing = missing_managers(ctx, cluster, view, but=host)
    spec = ctx.fleet.clusters.get(cluster)
    if missing and not (spec and waives(spec.override, Rule.QUORUM)):
        _refuse_unmade(ctx, cluster, view, missing, host=host)
        return f"{', '.join(missing)} must be ready as manager first"
    if asked == host:
        return "needs another manager that answers"
    found = view.node(node)
    if found is not None and found.unheard:
        # A manager learns of its demotion from the leader. Then it must get a worker certificate within 30 s.
        return "not yet connected to the current leader"
    return None


def await_new_managers(ctx: Context, cluster: str, host: str) -> None:
    """If the host is a manager, wait until all wanted ones are ready. Its demotion checks that again.

    :raises ClusterError: one of them has failed, or is not ready in time.
    """
    access = None if _is_out(ctx, host) else ctx.access(host)
    managers = ReachableManagers(ctx, cluster, host=host, access=access)
    failures = FailedHosts(f"the new group of managers of {cluster}", ctx.slots, ctx.run.clock)
    wanted = {name for name in ctx.fleet.clusters[cluster].managers if not _is_out(ctx, name)}
    is_manager = False

    def probe() -> bool | Pending:
        nonlocal is_manager
        with managers.open(None) as found:
            if found is None:
                return Pending(managers.seen) if is_manager else True
        view = found[1]
        is_manager = any(node.role is Role.MANAGER for node in view.incarnations_of(host))
        managing = {name for name in wanted if any(node.role is Role.MANAGER for node in view.incarnations_of(name))}
        if host in wanted and wanted <= managing | set(ctx.slots.reinstalling):
            return True  # none is new, and managers that are reinstalled must not wait for each other
        if is_manager and (reason := before_demotion(ctx, cluster, view, host=host, node=None, asked="")):
            failures.among(missing_managers(ctx, cluster, view, but=host))
            return Pending(reason)
        return True

    wait_until(
        f"the new managers of {cluster} are ready",
        probe,
        # They may be the last hosts of a rollout.
        deadline=ctx.run.deadline(timeout(ctx, cluster) * len(ctx.fleet.hosts)),
        next_step="run `metalswarm status`, which has the cure for the managers",
        interval=2,
        host=host,
    )


def _refuse_unmade(ctx: Context, cluster: str, view: View, missing: tuple[str, ...], *, host: str) -> None:
    """Raise an error if a missing manager was demoted or removed by hand.

    The Pulumi state does not show such a change, so no step of this run restores the manager.
    """
    unmade = [
        name
        for name in missing
        if ctx.is_settled(name) and not any(node.role is Role.MANAGER for node in view.incarnations_of(name))
    ]
    if unmade:
        names = ", ".join(unmade)
        raise ClusterError(
            f"cannot be demoted: {names} must be a manager of {cluster} first, and this run does not promote it",
            host=host,
            seen=f"{names} is a manager in the Pulumi state, but not in the swarm",
            next_step=f"run `pulumi up --refresh`, which promotes {names} again",
        )


def _is_out(ctx: Context, name: str) -> bool:
    facts = ctx.fleet.facts(name)
    return bool(facts and (facts.hold or facts.lost))


def wait_formed(ctx: Context, cluster: str) -> tuple[str, ...]:
    """Wait until every wanted manager is ready and reachable. Return those that were not ready in time.

    After a majority is ready, the others get the deadline `swarm` for each manager, unless they have failed. Then the
    workers continue without them, and a progress line names them. Managers on hold are ignored.

    :raises ClusterError: no majority in time, or too many managers have failed.
    """
    spec = ctx.fleet.clusters[cluster]
    managers = ReachableManagers(ctx, cluster)
    failures = FailedHosts(f"the swarm of {cluster}", ctx.slots, ctx.run.clock)
    deadline = ctx.run.deadline(timeout(ctx, cluster))
    grace = ctx.fleet.deadlines.swarm * len(spec.managers)
    enough_since: float | None = None

    def probe() -> tuple[str, ...] | Pending:
        nonlocal enough_since
        with managers.open(None) as found:
            view = found[1] if found else View("", ())
        missing = missing_managers(ctx, cluster, view, but="")
        if found and not missing:
            return ()
        there = {name for name in spec.managers if any(node.reachable for node in view.incarnations_of(name))}
        enough = majority(len(spec.managers))
        failed = failures.among(missing, spare=len(there.union(missing)) - enough)
        if found is None:
            return Pending(managers.seen)
        if len(there) < enough:
            return Pending(f"not ready yet as manager: {', '.join(missing)}")
        now = ctx.run.clock()
        enough_since = now if enough_since is None else enough_since
        if now - enough_since < grace and len(failed) < len(missing):
            return Pending(f"not ready yet as manager: {', '.join(missing)}")
        ctx.run.progress(f"{cluster}: a majority of the managers is ready; continuing without {', '.join(missing)}")
        return missing

    return wait_until(
        f"the managers of {cluster} form a swarm",
        probe,
        deadline=deadline,
        next_step=managers.next_step,
    )
