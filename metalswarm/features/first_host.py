"""One host first, without a drain. A failed trial rolls back, so later runs need no record of it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from metalswarm.errors import MetalError
from metalswarm.features.contract import OnHost
from metalswarm.locks import cluster_lock


class FirstHost:
    """The trials of one run. Hosts wait only for one that is being changed, so any parallelism is enough."""

    def __init__(self) -> None:
        self._proven: set[tuple[str, str]] = set()
        self._failed: dict[str, str] = {}

    @contextmanager
    def trial(self, step: OnHost[Any, Any]) -> Iterator[None]:
        """Run the block alone, unless its edit has worked on another host. After a failure, refuse to run it."""
        ctx, name = step.ctx, step.change.feature.name
        edit, deadline = (name, step.change.feature.edit(step.spec)), ctx.run.deadline(ctx.fleet.deadlines.job)
        with ExitStack() as alone:
            alone.enter_context(cluster_lock(name, ctx.fleet.owner, host=step.host, deadline=deadline))
            if first := self._failed.get(name):
                raise MetalError(
                    f"its {name} is not changed, because the change failed on {first}",
                    host=step.host,
                    next_step=f"follow the advice for {first}",
                )
            if edit in self._proven:
                alone.close()
            try:
                yield
            except BaseException:
                self._failed.setdefault(name, step.host)
                raise
            self._proven.add(edit)
