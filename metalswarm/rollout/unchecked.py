"""Swarm labels for the hosts that were changed and have not passed their health check since.

With them, an update from any machine begins with the host that an earlier one may have broken, even if that host is
unreachable or erased. The stack's first cluster also keeps the labels of hosts outside clusters. While no manager
answers, only the data directory has the marks.
"""

from collections.abc import Collection

from metalswarm.cluster.rollout_state.trials import Layer, Mark
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import ClusterError, HostError
from metalswarm.locks import cluster_lock
from metalswarm.settings.spec import Fleet, PowerState
from metalswarm.swarm.labels import Changes, Labels, change_labels
from metalswarm.swarm.managers import ReachableManagers

_LABEL = "metalswarm.unchecked."
_WRITE_SECONDS = 10.0


class _Swarms:
    """The swarms that this run has asked, by cluster.

    :ivar managers: kept, because they remember which manager answers.
    :ivar marks: those in the labels of each swarm that has answered.
    """

    def __init__(self) -> None:
        self.managers: dict[str, ReachableManagers] = {}
        self.marks: dict[str, frozenset[Mark]] = {}


def end_trial(ctx: Context, host: str, layers: Collection[Layer], *, proven: bool) -> None:
    """Let a host no longer hold up the others, in this run and in later ones."""
    ctx.slots.trials.end(host, layers, proven=proven)
    sync_marks(ctx, host)


def sync_marks(ctx: Context, host: str) -> None:
    """Adopt the marks of earlier runs from the swarms, and give the swarms those of this run.

    :param host: its swarm is asked even if it has not answered before.
    """
    swarms = ctx.shared(_Swarms)
    for cluster in ctx.fleet.clusters:
        is_silent = cluster in swarms.managers and cluster not in swarms.marks
        if is_silent and cluster != _keeper(ctx.fleet, host):
            continue
        deadline = ctx.run.deadline(ctx.fleet.deadlines.swarm * len(ctx.fleet.hosts))
        with cluster_lock("mark", cluster, host=host, deadline=deadline, what="the unchecked hosts are known"):
            stored = swarms.marks.get(cluster)
            if stored is None or stored != _wanted(ctx, cluster, stored):
                _sync_cluster(ctx, cluster, swarms)


def _keeper(fleet: Fleet, host: str) -> str:
    """Return the cluster that keeps the marks of a host."""
    spec = fleet.hosts.get(host)
    return spec.cluster if spec and spec.cluster else min(fleet.clusters)


def _wanted(ctx: Context, cluster: str, stored: Collection[Mark]) -> frozenset[Mark]:
    marks = (mark for mark in ctx.slots.trials.marks() if mark.host in ctx.fleet.hosts)
    return frozenset(mark for mark in marks if mark in stored or _keeper(ctx.fleet, mark.host) == cluster)


def _may_answer(ctx: Context, host: str) -> bool:
    """Return False for a host that is off or awaits its system. A first contact would trust the old system's key."""
    is_on = ctx.fleet.hosts[host].power is PowerState.ON
    is_installed = host not in ctx.slots.reinstalling or Mark(host, Layer.INSTALL) not in ctx.slots.trials.marks()
    return is_on and is_installed and ctx.is_pinned(host)


def _sync_cluster(ctx: Context, cluster: str, swarms: _Swarms) -> None:
    ready = [name for name in ctx.fleet.clusters[cluster].managers if _may_answer(ctx, name)]
    if not ready:
        return
    managers = swarms.managers.get(cluster) or ReachableManagers(ctx, "")
    managers.learn(*ready)
    try:
        with managers.open(None) as answer:
            if answer:
                swarms.marks[cluster] = _exchange(ctx, cluster, answer[0])
            elif cluster in swarms.marks:
                raise ClusterError("no manager answers", seen=managers.seen)
    except (ClusterError, HostError) as error:  # this update may be the repair of the swarm
        ctx.run.progress(f"{cluster}: unchecked hosts are recorded only in the data directory for now: {error.brief}")
    swarms.managers[cluster] = managers


def _exchange(ctx: Context, cluster: str, manager: DockerApi) -> frozenset[Mark]:
    def changes_for(labels: Labels) -> Changes:
        stored = _marks_in(labels)
        ctx.slots.trials.adopt(stored)
        wanted = _wanted(ctx, cluster, stored)
        if wanted == stored:
            return {}
        removed = dict.fromkeys(key for key in labels if key.startswith(_LABEL))
        return removed | {f"{_LABEL}{mark}": "true" for mark in sorted(wanted)}

    return _marks_in(change_labels(manager, changes_for, ctx.run.deadline(_WRITE_SECONDS)))


def _marks_in(labels: Labels) -> frozenset[Mark]:
    return frozenset(Mark.parse(key.removeprefix(_LABEL)) for key in labels if key.startswith(_LABEL))
