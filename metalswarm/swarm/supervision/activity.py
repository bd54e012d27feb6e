"""The activity of a service's newest task, while Swarm reports no error."""

from collections.abc import Sequence

from metalswarm.context import Context
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.health.containers import read_checkups
from metalswarm.swarm.health.patience import question

_ASK_EVERY_SECONDS = 10.0


class HealthCheck(str):
    """Activity of a task that is not healthy yet."""


class Activity:
    """Describes tasks during one wait. Only a task's host knows the result of its health check."""

    def __init__(self, ctx: Context) -> None:
        self._ctx = ctx
        self._asked: dict[str, tuple[float, list[Checkup]]] = {}

    def checkups(self, service: Service, tasks: Sequence[Task], nodes: Sequence[Node]) -> list[Checkup]:
        """Return recent answers about the starting tasks, and about all replicas of a service with a minimum."""
        states = ("preparing", "starting", *(["running"] if service.minimum else []))
        hosts = {node.id: node.host for node in nodes if node.keeps_tasks}
        wanted = (task for task in tasks if task.wanted == "running" and task.state in states)
        asked = {task.id: hosts[task.node] for task in wanted if task.node in hosts}
        at, answers = self._asked.setdefault(service.id, (self._ctx.run.clock(), []))
        if asked and self._ctx.run.clock() - at >= _ASK_EVERY_SECONDS:
            answers = read_checkups(self._ctx, asked)
            self._asked[service.id] = self._ctx.run.clock(), answers
        return [one for one in answers if one.task in asked]

    @staticmethod
    def describe(service: Service, tasks: Sequence[Task], nodes: Sequence[Node], checkups: Sequence[Checkup]) -> str:
        """Return a few words, or an empty string if no new task is under way."""
        if stated := question(checkups):
            return stated
        hosts, since = {node.id: node.host for node in nodes}, service.changed_at
        new = [task for task in tasks if task.created >= since and task.node in hosts]
        if (task := max(new, key=lambda task: task.created, default=None)) is None:
            return ""
        host = hosts[task.node]
        if task.state == "starting":
            return HealthCheck(f"health check on {host}: {_last_check(task, checkups)}")
        if task.state == "preparing":
            return f"{host} fetches its image"
        if task.state != "running":
            return ""
        if service.is_job:
            return f"runs on {host}"
        return f"Swarm monitors its new task on {host}" if service.update_state == "updating" else ""


def _last_check(task: Task, checkups: Sequence[Checkup]) -> str:
    own = next((one for one in checkups if one.task == task.id), None)
    if own and own.health is Health.UNKNOWN:
        return "result unknown, the host does not answer"
    return (own.result if own else "") or "no result yet"
