"""Errors of tasks with what only their host knows: the answer of a registry, the user of a port, the last output."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from metalswarm.compose.stacks import read_sources
from metalswarm.context import Context
from metalswarm.errors import Cancelled, MetalError, SettingsError
from metalswarm.host.escape_codes import strip_escape_codes
from metalswarm.host.script import HostScript
from metalswarm.masking import knows_stack_secrets, masked, masked_output
from metalswarm.model.node import Node
from metalswarm.model.task import Task, cause_of
from metalswarm.swarm.stacks_values import read_values

_SECONDS = 8.0
_LONGEST = 200
# The answer of a registry may follow a name and a URL, each with a digest.
_LONGEST_PULL = 500

_OUTPUT_LINES = 10
_SCRIPT = HostScript.load(__package__, "task_errors.sh")
_COMMAND = re.compile(r"exec: ")
_KINDS = (
    ("image", r"^No such image: [^\s()]+$"),
    ("port", r":(\d+)\b.*(address already in use|port is already allocated)$"),
    ("output", r"(non-zero exit \(\d+\)|unhealthy container)$"),
)


class TaskErrors:
    """Adds details to the errors of tasks. It asks a host once for each service and error, and after a new exit.

    :param ctx: its run may be cancelled.
    """

    def __init__(self, ctx: Context) -> None:
        self._ctx = ctx
        self._known: dict[tuple[str, str], str] = {}
        self._silent: set[str] = set()

    def explain(
        self, tasks: Mapping[str, Sequence[Task]], nodes: Sequence[Node], *, overcome: bool = False
    ) -> dict[str, Sequence[Task]]:
        """Return the tasks with their errors explained, by the service's ID.

        :param overcome: see :func:`metalswarm.model.task.cause_of`.
        """
        hosts = {node.id: node.host for node in nodes}
        explained: dict[str, Sequence[Task]] = {}
        for service, own in tasks.items():
            cause = cause_of(own, overcome=overcome)
            detail = self._detail_of([task for task in own if task.message == cause and task.node in hosts], hosts)
            suffixes = {cause: f" ({detail})"} if detail else {}
            explained[service] = [
                replace(task, message=self._error_of(task, hosts) + suffixes.get(task.message, "")) for task in own
            ]
        return explained

    def last_output(self, tasks: Sequence[Task], nodes: Sequence[Node]) -> list[str]:
        """Return the last lines of the newest of these tasks that has exited or was unhealthy."""
        hosts = {node.id: node.host for node in nodes}
        ended = [task for task in tasks if _kind_of(task.message)[0] == "output" and task.node in hosts]
        if not ended:
            return []
        newest = max(ended, key=lambda task: task.created)
        host = hosts[newest.node]
        return plain_lines(masked_task_output(self._ctx, self._ask(host, "output", newest.id, ""), host))[
            -_OUTPUT_LINES:
        ]

    def _detail_of(self, failed: Sequence[Task], hosts: Mapping[str, str]) -> str:
        """Return what a host knows about the error that these tasks share."""
        if not failed:
            return ""
        task = failed[0]
        kind, port = _kind_of(task.message)
        if not kind:
            return ""
        key = task.service, task.message
        if kind == "output":  # an earlier release may have had the same exit code for another reason
            task = max(failed, key=lambda task: task.created)
            key = task.id, task.message
        if key not in self._known:
            host = hosts[task.node]
            answer = self._ask(host, kind, task.id, port)
            self._known[key] = _detail(
                masked_task_output(self._ctx, answer, host) if kind == "output" else masked(answer), kind, host
            )
        return self._known[key]

    def _error_of(self, task: Task, hosts: Mapping[str, str]) -> str:
        """Docker quotes a command that it cannot start, which may have a password."""
        if quote := _COMMAND.search(task.message):
            return task.message[: quote.end()] + masked_task_output(
                self._ctx, task.message[quote.end() :], hosts.get(task.node, "")
            )
        return task.message

    def _ask(self, host: str, kind: str, task: str, port: str) -> str:
        """Return the output of the script; empty if the host does not answer."""
        facts = self._ctx.fleet.facts(host)
        if facts is None or facts.hold or host in self._silent:
            return ""
        try:
            access = self._ctx.access(host)
            ssh = self._ctx.ssh.connect(access, deadline=self._ctx.run.deadline(_SECONDS).look(_SECONDS))
            return ssh.script(_SCRIPT.text, kind, task, port, timeout=_SECONDS, check=False).stdout
        except Cancelled:
            raise
        except MetalError:
            self._silent.add(host)
            return ""


def masked_task_output(ctx: Context, output: str, host: str) -> str:
    """Hide the secrets in a text of a task. `status` and the check of a host first have to read the stacks."""
    return output and (withheld_because(ctx, host) or masked_output(strip_escape_codes(output)))


def withheld_because(ctx: Context, host: str) -> str:
    """Return the text that takes the place of a task's output; empty if its secrets are known."""
    member = ctx.fleet.hosts.get(host)
    for cluster in [member.cluster] if member and member.cluster else ctx.fleet.clusters:
        if knows_stack_secrets(cluster):
            continue
        try:
            values = read_values(ctx.fleet.clusters[cluster], ctx.credentials)
            read_sources(ctx.fleet, cluster, ctx.folder, values)
        except SettingsError as error:
            cause = error.problems[0].partition("; allowed")[0]
            return f"output not shown, because its secrets are unknown here: {cause}"
    return ""


def plain_lines(output: str) -> list[str]:
    return [line.rstrip() for line in strip_escape_codes(output).splitlines() if line.strip()]


def _detail(output: str, kind: str, host: str) -> str:
    last = "".join(plain_lines(output)[-1:]).strip()
    detail = last.replace('\\"', '"')[: _LONGEST_PULL if kind == "image" else _LONGEST]
    return f"{detail} on {host}" if detail and kind == "port" else detail


def _kind_of(message: str) -> tuple[str, str]:
    """Return the kind of an error and its port; empty for other errors."""
    for kind, pattern in _KINDS:
        if found := re.search(pattern, message):
            return kind, found[1] if kind == "port" else ""
    return "", ""
