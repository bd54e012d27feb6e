"""A global service with a minimum is replaced while no other Docker stack starts or stops tasks.

A node changes when it gets its first task on a network, or loses its last. Swarm then replaces the node's outdated
tasks of global services at once, whatever their `update_config` says.
Source: swarmkit, manager/orchestrator/global/global.go, reconcileOneNode.
"""

import threading
from collections.abc import Collection, Sequence

from metalswarm.compose.services.min_replicas import minimums_in
from metalswarm.deployment.paused import has_version
from metalswarm.deployment.release import Release
from metalswarm.model.service import Service


def soloists(release: Release, before: Sequence[Service], restarts: Collection[str]) -> set[str]:
    """Return those services of the next stage.

    :param before: the services before the update.
    """
    stage = release.part(release.stages[0].services)
    minimums = minimums_in(stage.name, stage.document)
    return {
        name
        for service in before
        if (name := service.name) in minimums and service.is_per_node
        if name in restarts or not has_version(service, release.services[name])
    }


class Floor:
    """The stacks that may start and stop tasks now."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._is_alone: dict[str, bool] = {}

    def take(self, stack: str, *, alone: bool) -> str:
        """Return the stack that is in the way, or nothing if this one has the floor."""
        with self._guard:
            self._is_alone.pop(stack, None)  # two that wait to be alone would block each other
            for other, is_alone in self._is_alone.items():
                if alone or is_alone:
                    return f"stack {other} (a global service with a minimum is replaced alone)"
            self._is_alone[stack] = alone
            return ""

    def leave(self, stack: str) -> None:
        with self._guard:
            self._is_alone.pop(stack, None)
