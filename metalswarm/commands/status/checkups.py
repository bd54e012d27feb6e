"""The statements of all services' containers, and the containers that are stuck in their start."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.model.replicas import Health
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import ALIVE
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.health.containers import read_checkups
from metalswarm.swarm.redundancy.count import Redundancy

# Docker's default time between two health checks of a starting container.
_SAMPLE_SECONDS = 5.0


def read_all_checkups(ctx: Context, swarm: Snapshot, counts: Iterable[Redundancy]) -> list[Checkup]:
    """Ask the hosts about the tasks that are meant to keep running, except those that `counts` have already."""
    known = {checkup.task: checkup for count in counts for checkup in count.checkups}
    hosts = {node.id: node.host for node in swarm.nodes if node.keeps_tasks}
    serving = (service.name for service in swarm.services if not (service.is_job or service.schedule))
    wanted = (task for name in serving for task in swarm.tasks_of(name) if task.wanted == "running")
    live = (task for task in wanted if task.state in ALIVE)
    asked = {task.id: hosts[task.node] for task in live if task.node in hosts and task.id not in known}
    return _with_stuck(ctx, [*known.values(), *read_checkups(ctx, asked)])


def _with_stuck(ctx: Context, checkups: Sequence[Checkup]) -> list[Checkup]:
    """Look twice at the containers that have been starting for long."""
    slow = (one for one in checkups if one.health is Health.STARTING and one.seconds >= ctx.fleet.deadlines.stall)
    suspects = {one.task: one for one in slow if not (one.is_advancing or one.condition)}
    if not suspects:
        return [*checkups]
    ctx.run.pause(_SAMPLE_SECONDS)
    again = read_checkups(ctx, {task: one.host for task, one in suspects.items()})
    stuck = {
        one.task for one in again if one.health is Health.STARTING and not one.has_advanced_since(suspects[one.task])
    }
    return [replace(one, is_stuck=one.task in stuck) for one in checkups]
