"""Errors of tasks with what only their host knows: the answer of a registry, the user of a port, the last output."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.errors import Cancelled, MetalError
from metalswarm.swarm.placement import NodeCandidate, Task, cause_of

__all__ = ["TaskErrors"]

_SECONDS = 8.0
_LONGEST = 200
# The answer of a registry may follow a name and a URL, each with a digest.
_LONGEST_PULL = 500

# Arguments: kind of error, ID of the task, port. Prints one line, or nothing.
_SCRIPT = """
case $1 in
  image)
    journalctl --quiet --no-pager --output=cat --unit=docker --lines=2000 |
      grep -F 'pulling image failed' | grep -F "$2" | tail -n 1 | sed -En 's/.* error="(([^"\\\\]|\\\\.)*)".*/\\1/p' ;;
  port)
    container=$(docker ps --filter "publish=$3" --format '{{.Names}}' | head -n 1)
    if [ -n "$container" ]; then echo "container $container"; exit; fi
    pid=$(ss -Hltnup "sport = :$3" | sed -En 's/.*pid=([0-9]+).*/\\1/p' | head -n 1)
    [ -z "$pid" ] || echo "$(ps -o comm= -p "$pid") ($(ps -o unit= -p "$pid"))" ;;
  output)
    container=$(docker ps --all --quiet --filter "label=com.docker.swarm.task.id=$2")
    [ -z "$container" ] || docker logs --tail 5 "$container" 2>&1 | grep . | tail -n 1 ;;
esac
"""
_KINDS = (
    ("image", r"^No such image: [^\s()]+$"),
    ("port", r":(\d+)\b.*(address already in use|port is already allocated)$"),
    ("output", r"(non-zero exit \(\d+\)|unhealthy container)$"),
)


class TaskErrors:
    """Adds details to the errors of tasks. It asks a host once for each service and error.

    :param ctx: its run may be cancelled.
    """

    def __init__(self, ctx: Context) -> None:
        self._ctx = ctx
        self._known: dict[tuple[str, str], str] = {}
        self._silent: set[str] = set()

    def explain(
        self, tasks: Mapping[str, Sequence[Task]], nodes: Sequence[NodeCandidate], *, overcome: bool = False
    ) -> dict[str, Sequence[Task]]:
        """Return the tasks with their errors explained, by the service's ID.

        :param overcome: see :func:`metalswarm.swarm.placement.cause_of`.
        """
        hosts = {node.id: node.host for node in nodes}
        return {
            service: [self._explained(task, hosts) if task.message == cause else task for task in own]
            for service, own in tasks.items()
            for cause in [cause_of(own, overcome=overcome)]
        }

    def _explained(self, task: Task, hosts: Mapping[str, str]) -> Task:
        kind, port = _kind_of(task.message)
        host = hosts.get(task.node)
        if not kind or host is None:
            return task
        key = task.service, task.message
        if key not in self._known:
            self._known[key] = "" if host in self._silent else self._ask(host, kind, task.id, port)
        detail = self._known[key]
        return replace(task, message=f"{task.message} ({detail})") if detail else task

    def _ask(self, host: str, kind: str, task: str, port: str) -> str:
        """Return the detail; empty if the host does not have one, or does not answer."""
        facts = self._ctx.fleet.facts(host)
        if facts is None or facts.hold:
            return ""
        try:
            access = self._ctx.access(host)
            ssh = self._ctx.ssh.connect(access, deadline=self._ctx.run.deadline(_SECONDS).look(_SECONDS))
            said = ssh.script(_SCRIPT, kind, task, port, timeout=_SECONDS, check=False).stdout.strip()
        except Cancelled:
            raise
        except MetalError:
            self._silent.add(host)
            return ""
        found = said.replace('\\"', '"')[: _LONGEST_PULL if kind == "image" else _LONGEST]
        return f"{found} on {host}" if found and kind == "port" else found


def _kind_of(message: str) -> tuple[str, str]:
    """Return the kind of an error and its port; empty for other errors."""
    for kind, pattern in _KINDS:
        if found := re.search(pattern, message):
            return kind, found[1] if kind == "port" else ""
    return "", ""
