"""The temporary services of `metalswarm run` that a workstation has left behind. No I/O."""

from collections.abc import Sequence

from metalswarm.model.labels import ONE_OFF_LABEL
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task


def abandoned_runs(swarm: Snapshot) -> list[Service]:
    """Return the one-off services that have ended after their workstation lost the connection."""
    runs = (service for service in swarm.services if ONE_OFF_LABEL in service.labels)
    return [run for run in runs if _is_over(swarm.tasks_of(run.name))]


def _is_over(tasks: Sequence[Task]) -> bool:
    """Return True if the task has ended, or if Swarm has given it up. A new service has no task yet."""
    return bool(tasks) and all(task.has_ended or task.wanted in ("shutdown", "remove") for task in tasks)
