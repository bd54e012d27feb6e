"""The statements of all services' containers, and the containers that are stuck in their start."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from metalswarm.cluster.job import is_job
from metalswarm.cluster.scheduled_job import schedule_of
from metalswarm.context import Context
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.health.containers import read_checkups
from metalswarm.swarm.health.state import Health
from metalswarm.swarm.redundancy.count import Redundancy
from metalswarm.swarm.supervision.advice import SwarmServices
from metalswarm.swarm.tasks.placement import ALIVE, Task

# Docker's default time between two health checks of a starting container.
_SAMPLE_SECONDS = 5.0


def read_all_checkups(
    ctx: Context, seen: SwarmServices, tasks: Mapping[str, Sequence[Task]], counts: Iterable[Redundancy]
) -> list[Checkup]:
    """Ask the hosts about the tasks that are meant to keep running, except those that `counts` have already."""
    known = {checkup.task: checkup for count in counts for checkup in count.checkups}
    hosts = {node.id: node.host for node in seen.nodes if node.keeps_tasks}
    serving = (entry["ID"] for entry in seen.entries if not (is_job(entry) or schedule_of(entry["Spec"])))
    live = (task for id_ in serving for task in tasks.get(id_, ()) if task.wanted == "running" and task.state in ALIVE)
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
