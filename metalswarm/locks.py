"""Locks for changes of a cluster."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from metalswarm.context import Context
from metalswarm.wait import Deadline, Limit, Pending, wait_until

_guard = threading.Lock()
_locks: dict[tuple[str, str], threading.Lock] = {}


@contextmanager
def cluster_lock(layer: str, cluster: str, *, host: str, deadline: Deadline, what: str = "") -> Iterator[None]:
    """Hold the lock for changes of one layer ("consul", "swarm", ...) of a cluster. Not reentrant.

    All resources of a stack run as threads of one process. Pulumi's stack lock keeps other processes out.

    :param host: host that waits for the lock; named in messages.
    :param deadline: limits the wait for the lock, not the block.
    :param what: the awaited condition for messages, if the block may change nothing.
    :raises ClusterError: the other hosts did not finish in time.
    """
    with _guard:
        lock = _locks.setdefault((layer, cluster), threading.Lock())

    def take() -> bool | Pending:
        return lock.acquire(blocking=False) or Pending(
            "in progress" if what else "another host of the cluster is being changed"
        )

    wait_until(
        what or f"the lock for {layer} changes in {cluster} is free",
        take,
        deadline=deadline,
        next_step="run `pulumi up` again, which continues after the other hosts of the cluster",
        interval=0.2,
        host=host,
    )
    try:
        yield
    finally:
        lock.release()


def timeout(ctx: Context, cluster: str) -> float:
    """Return the seconds that another manager may need to join, including its installation."""
    limits, spec = ctx.fleet.deadlines, ctx.fleet.clusters.get(cluster)
    managers = max(1, len(spec.managers) if spec else 1)
    chain = limits.boot + limits.ssh + limits.ready + limits.packages + limits.engine + limits.consul
    hooks = max((ctx.fleet.hosts[name].hook_seconds for name in spec.managers), default=0.0) if spec else 0.0
    whole = chain + managers * limits.swarm
    return whole + Limit(hooks, "deadline of the hooks") if hooks else whole


@contextmanager
def between_releases(ctx: Context, cluster: str, host: str) -> Iterator[None]:
    """Take a turn for a change of a node that may stop tasks, and needs no rollout slot."""
    try:
        wait_until(
            f"the release in {cluster} has ended",
            lambda: ctx.slots.begin_drain(host),
            deadline=ctx.run.deadline(timeout(ctx, cluster) + ctx.fleet.deadlines.job),
            next_step="run `pulumi up` again, which continues",
            host=host,
        )
        yield
    finally:
        ctx.slots.end_drain(host)
