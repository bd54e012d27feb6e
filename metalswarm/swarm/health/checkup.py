"""The health check and the counters of a task's container, and the advice that follows from them. No I/O."""

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from metalswarm.cluster.statement import Statement, checks_of, one_line
from metalswarm.model.replicas import Health
from metalswarm.wait import spell_seconds

_Entry = Mapping[str, Any]

_LONGEST_CONDITION, _LONGEST_CURE, _LONGEST_LINE = 300, 500, 200
# An idle server still answers its health check, and exchanges heartbeats with its peers.
_BUSY_BYTES_PER_SECOND, _BUSY_CPUS = 100_000, 0.25
_COMMAND = re.compile(r"`([^`]*)`|`.*")


@dataclass(frozen=True)
class Usage:
    """The counters of a container.

    :ivar at: seconds of this run.
    :ivar traffic: bytes on its networks and disks.
    """

    at: float
    traffic: int
    cpu_seconds: float

    @classmethod
    def of(cls, stats: _Entry, at: float) -> Usage:
        """Source: API reference, ContainerStats."""
        networks = (network["rx_bytes"] + network["tx_bytes"] for network in (stats.get("networks") or {}).values())
        disks = stats["blkio_stats"].get("io_service_bytes_recursive") or ()
        moved = (disk["value"] for disk in disks if disk["op"].lower() in ("read", "write"))
        return cls(at, sum(networks) + sum(moved), stats["cpu_stats"]["cpu_usage"]["total_usage"] / 1e9)

    def is_busy_since(self, earlier: Usage) -> bool:
        seconds = self.at - earlier.at
        has_traffic = self.traffic - earlier.traffic > _BUSY_BYTES_PER_SECOND * seconds
        return has_traffic or self.cpu_seconds - earlier.cpu_seconds > _BUSY_CPUS * seconds


@dataclass(frozen=True)
class Checkup:
    """The container of one task. Its texts are fit to be shown.

    :ivar stated: by its latest check. The commands of its cure run on the workstation.
    :ivar last_line: of its latest check, if that has failed.
    :ivar seconds: from its start to its latest check.
    :ivar marks: stand for the different texts of progress in its last checks.
    :ivar is_stating: one of these checks has a statement.
    :ivar usage: only of a starting container that states nothing.
    :ivar is_stuck: it has been starting for long, and a second look has shown no progress.
    """

    task: str
    service: str
    host: str
    health: Health
    stated: Statement = field(default_factory=Statement)
    last_line: str = ""
    seconds: float = 0.0
    marks: frozenset[int] = frozenset()
    is_stating: bool = False
    usage: Usage | None = None
    is_stuck: bool = False

    def with_checks(self, container: _Entry, mask: Callable[[str], str], options: Sequence[str] = ()) -> Checkup:
        """Add the results in an inspected container.

        :param mask: hides secrets.
        :param options: that `metalswarm exec` needs to find the cluster.
        """
        if not (checks := checks_of(container)):
            return self
        statements = [Statement.of(check) for check in checks]
        latest, last = statements[-1], checks[-1]
        lines = mask(last.get("Output") or "").strip().splitlines() if last["ExitCode"] else []
        command = ["metalswarm", "exec", *options, "--host", self.host, self.service]
        age = datetime.fromisoformat(last["End"]) - datetime.fromisoformat(container["State"]["StartedAt"])
        failure = _plain(lines[-1], _LONGEST_LINE) if lines else f"exit status {last['ExitCode']}"
        return replace(
            self,
            stated=Statement(
                _plain(mask(latest.condition), _LONGEST_CONDITION),
                latest.is_decision,
                _in_container(mask(latest.cure), command),
                _plain(mask(latest.progress), _LONGEST_LINE),
            ),
            last_line=failure if last["ExitCode"] else "",
            seconds=age.total_seconds(),
            marks=frozenset(hash(one.progress) for one in statements if one.progress),
            is_stating=any(one != Statement() for one in statements),
        )

    def has_advanced_since(self, earlier: Checkup) -> bool:
        """Return True if the container is starting, and has got further."""
        if self.health is not Health.STARTING:
            return False
        if self.usage and earlier.usage:
            return self.usage.is_busy_since(earlier.usage)
        return len(self.marks | earlier.marks) > 1

    @property
    def is_advancing(self) -> bool:
        """True if its last checks have stated progress."""
        return self.health is Health.STARTING and len(self.marks) > 1

    @property
    def is_explained(self) -> bool:
        """True if its own progress or trouble is known, so that the errors of earlier tasks do not matter."""
        return self.is_stuck or bool(self.condition) or self.is_advancing

    @property
    def result(self) -> str:
        """The most telling words of its latest check; empty if there are none."""
        return self.stated.condition or self.stated.progress or self.last_line

    @property
    def condition(self) -> str:
        """Its stated condition as a clause with its host; empty without one."""
        decide = ", a person must decide" * self.stated.is_decision
        return f"on {self.host}{decide}: {self.stated.condition}" if self.stated.condition else ""

    @property
    def standstill(self) -> str:
        """Describe a start that does not advance."""
        age = f" for {spell_seconds(self.seconds)}" if self.seconds else ""
        if self.condition or self.health is not Health.STARTING:
            return self.condition or f"its task on {self.host} {self.health}"
        return f"its task on {self.host} has been starting{age} and does not advance: {self.result or 'no result yet'}"


def _plain(text: str, longest: int) -> str:
    """Backticks would mark a command."""
    return one_line(text).replace("`", "'")[:longest]


def _in_container(cure: str, command: Sequence[str]) -> str:
    """Quote each command for `metalswarm exec`, so that no container can advise a command for the workstation."""

    def quote(found: re.Match[str]) -> str:
        try:
            words = shlex.split(found[1] or "")
        except ValueError:
            words = []
        return f"`{shlex.join([*command, *words])}`" if words else "(an incomplete command)"

    return _COMMAND.sub(quote, one_line(cure)[:_LONGEST_CURE])


def with_conditions(checkups: Iterable[Checkup]) -> list[Checkup]:
    """Return those that state a condition: decisions first, then those with a cure."""
    found = (one for one in checkups if one.stated.condition)
    return sorted(found, key=lambda one: (not one.stated.is_decision, not one.stated.cure, one.host))


def stated_cure(checkups: Iterable[Checkup]) -> str:
    """Return the cure of the worst stated condition; empty if it has none."""
    return next((one.stated.cure for one in with_conditions(checkups)), "")


def look_into(service: str, hosts: Collection[str]) -> str:
    """Return the advice for tasks that are not healthy, and state no cure. It stops nothing."""
    return (
        f"read `metalswarm logs {service}` to find out why {service} is not healthy on {', '.join(sorted(hosts))}. "
        "The cause may be on another host"
    )
