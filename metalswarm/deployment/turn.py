"""Releases and drains take turns, because Swarm takes the drain of a new task for a failure of its version."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from metalswarm.cluster.preview import names_in_short
from metalswarm.context import Context
from metalswarm.deployment.changed import Bound
from metalswarm.locks import timeout
from metalswarm.swarm.listing import read_candidates
from metalswarm.swarm.services import any_manager
from metalswarm.wait import Pending, wait_until

__all__ = ["Turn", "between_releases"]

_CONTINUE = "run `pulumi up` again, which continues"


class Turn:
    """The time in which no host of a cluster is taken out of service. Close it at the end of the release.

    :param binding: brings the volumes to their hosts, and keeps them there during its block.
    """

    def __init__(self, ctx: Context, cluster: str, binding: Callable[[], AbstractContextManager[Bound]]) -> None:
        self._ctx, self._cluster, self._binding = ctx, cluster, binding

    @contextmanager
    def with_volumes(self) -> Iterator[Bound]:
        """Take the turn, unless this release has it, and keep the volumes on their hosts during the block."""
        ctx = self._ctx
        members = {host.name for host in ctx.fleet.members(self._cluster)}
        deadline = ctx.run.deadline(timeout(ctx, self._cluster) * len(members))

        def is_quiet() -> bool | Pending:
            changing = ctx.slots.changing(members)
            return Pending(f"waiting for {names_in_short(changing)}") if changing else True

        while True:
            # A volume may wait for a host that needs its own turn first, so the binding comes before the turn.
            with self._binding() as bound:
                with any_manager(ctx, self._cluster)() as api:
                    serving = {node.host for node in read_candidates(api) if node.open}
                members |= serving
                if ctx.slots.begin_release(self._cluster, members, serving):
                    yield bound
                    return
            wait_until(f"no host of {self._cluster} is being changed", is_quiet, deadline=deadline, next_step=_CONTINUE)

    def give_way(self) -> bool:
        """Let hosts go first, because tasks wait for a node. Return False if no host waits or is being changed."""
        members = [host.name for host in self._ctx.fleet.members(self._cluster)]
        return self._ctx.slots.give_way(self._cluster, members)

    def close(self) -> None:
        self._ctx.slots.end_release(self._cluster)


@contextmanager
def between_releases(ctx: Context, cluster: str, host: str) -> Iterator[None]:
    """Take a turn for a drain that needs no rollout slot."""
    wait_until(
        f"the release in {cluster} has ended",
        lambda: ctx.slots.begin_drain(host),
        deadline=ctx.run.deadline(timeout(ctx, cluster) + ctx.fleet.deadlines.job),
        next_step=_CONTINUE,
        host=host,
    )
    try:
        yield
    finally:
        ctx.slots.end_drain(host)
