"""The activity of a service's newest task, while Swarm reports no error."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from metalswarm.context import Context
from metalswarm.errors import Cancelled, MetalError
from metalswarm.masking import masked_output
from metalswarm.swarm.health.containers import find_container, open_engine
from metalswarm.swarm.tasks.placement import NodeCandidate, Task
from metalswarm.swarm.tasks.service_state import changed_at, is_job
from metalswarm.swarm.tasks.task_errors import plain_lines

HEALTH_CHECK = "health check on "
"""Beginning of the text for a task that is not healthy yet."""

_ASK_EVERY_SECONDS, _TIMEOUT_SECONDS = 10.0, 5.0
_LONGEST = 200


class Activity:
    """Describes tasks during one wait. Only a task's host knows the result of its health check."""

    def __init__(self, ctx: Context) -> None:
        self._ctx = ctx
        self._checks: dict[str, tuple[float, str]] = {}

    def describe(self, entry: Mapping[str, Any], tasks: Sequence[Task], nodes: Sequence[NodeCandidate]) -> str:
        """Return a few words, or an empty string if no new task is under way."""
        hosts, since = {node.id: node.host for node in nodes}, changed_at(entry)
        new = [task for task in tasks if task.created >= since and task.node in hosts]
        if (task := max(new, key=lambda task: task.created, default=None)) is None:
            return ""
        host = hosts[task.node]
        if task.state == "starting":
            return f"{HEALTH_CHECK}{host}: {self._last_check(task, host)}"
        if task.state == "preparing":
            return f"{host} fetches its image"
        if task.state != "running":
            return ""
        if is_job(entry):
            return f"runs on {host}"
        is_updating = (entry.get("UpdateStatus") or {}).get("State") == "updating"
        return f"Swarm monitors its new task on {host}" if is_updating else ""

    def _last_check(self, task: Task, host: str) -> str:
        now = self._ctx.run.clock()
        asked, result = self._checks.setdefault(task.id, (now, "no result yet"))
        if now - asked >= _ASK_EVERY_SECONDS:
            result = self._ask(task, host) or result
            self._checks[task.id] = self._ctx.run.clock(), result
        return result

    def _ask(self, task: Task, host: str) -> str:
        ctx, facts = self._ctx, self._ctx.fleet.facts(host)
        if facts is None or facts.hold:
            return ""
        try:
            with open_engine(ctx, host, _TIMEOUT_SECONDS) as api:
                if container := find_container(api, task.id):
                    answer = api.request("GET", f"/containers/{container}/json")
                    return "" if answer.is_error else last_check(answer.json())
        except Cancelled:
            raise
        except MetalError as error:
            return f"result unknown, {error.brief}"
        return ""


def last_check(container: Mapping[str, Any]) -> str:
    """Return the last line of a container's latest health check; empty before the first failed check."""
    log = (container["State"].get("Health") or {}).get("Log") or ()
    if not log or not log[-1]["ExitCode"]:
        return ""
    lines = plain_lines(masked_output(log[-1].get("Output") or ""))
    return lines[-1].strip()[:_LONGEST] if lines else f"exit status {log[-1]['ExitCode']}"
