"""Decisions about a scheduled job. The managers' timers run this module too, with Python 3.9 and its standard library.

The job is a replicated service with no replicas and no restarts, which is scaled to 1 for each run.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields, replace
from functools import cached_property
from itertools import takewhile
from typing import Literal

from metalswarm.cluster.cron import Cron
from metalswarm.cluster.timer_records import ENDED, Entry, content_of, host_of, records_in, unix_time

SCHEDULE_LABEL = "metalswarm.schedule"
TIMEOUT_LABEL = "metalswarm.timeout"
RECORD_PREFIX = "metalswarm-job-"
LATEST_START_SECONDS = 3600
_CLOCK_TOLERANCE_SECONDS = 300


def schedule_of(spec: Entry) -> str:
    """Return the schedule in the spec of a service; empty if it is no scheduled job."""
    policy = (spec.get("TaskTemplate") or {}).get("RestartPolicy") or {}
    runs_once = "Replicated" in (spec.get("Mode") or {}) and policy.get("Condition") == "none"
    return str((spec.get("Labels") or {}).get(SCHEDULE_LABEL, "")) if runs_once else ""


def seconds_in(duration: str) -> int:
    """Read a duration like `90s`, `10m` or `1h30m`; 0 for any other text."""
    match = re.fullmatch(r"(?:([0-9]+)h)?(?:([0-9]+)m)?(?:([0-9]+)s)?", duration)
    hours, minutes, seconds = map(int, match.groups("0")) if match else (0, 0, 0)
    return 3600 * hours + 60 * minutes + seconds


def time_limit_of(spec: Entry) -> int:
    """Return the seconds for which a run of a job may last; 0 without a limit."""
    return seconds_in(str((spec.get("Labels") or {}).get(TIMEOUT_LABEL, "")))


def scaled(spec: Entry, replicas: int) -> Entry:
    return {**spec, "Mode": {"Replicated": {"Replicas": replicas}}}


@dataclass(frozen=True)
class JobRecord:
    """The history of a job. Times are Unix times, and 0 means never.

    :ivar handled: all due times up to this one were started or missed.
    :ivar due, started: of the latest run.
    :ivar version: of the service when that run was claimed. Swarm accepts only one update of each version.
    :ivar fault: stays until a run succeeds that was started after `fault_time`.
    :ivar paused_until: an update is about to deploy the service or to drain a node.
    :ivar output: the last lines of the latest run that has ended. Swarm deletes them with its task.
    """

    schedule: str
    handled: int
    phase: Literal["idle", "running", "ended"] = "idle"
    due: int = 0
    started: int = 0
    version: int = 0
    succeeded: int = 0
    fault: str = ""
    fault_time: int = 0
    paused_until: int = 0
    output: str = ""

    def is_ahead_of(self, now: int) -> bool:
        """Return True after a jump of the clock. Only a person knows which of the two times is right."""
        return self.handled > now + _CLOCK_TOLERANCE_SECONDS

    def started_by_hand(self, now: int) -> JobRecord:
        """Return the record of such a run, which also confirms the present time."""
        record = replace(self, phase="running", due=now, started=now, version=0)
        if self.is_ahead_of(now):
            return replace(record, handled=now, fault_time=now, paused_until=0)
        return record


@dataclass(frozen=True)
class Decision:
    """The next step. The record is written first, so that a crash in between repeats no run.

    :ivar replicas: None leaves the service alone.
    """

    record: JobRecord
    replicas: int | None = None


@dataclass(frozen=True)
class Job:
    """A scheduled job as a manager lists it.

    :ivar config: has its record; None before the timer has seen the job.
    :ivar nodes: by ID.
    """

    service: Entry
    config: Entry | None
    tasks: Sequence[Entry]
    nodes: Mapping[str, Entry]

    @property
    def name(self) -> str:
        return str(self.service["Spec"]["Name"])

    @property
    def record_name(self) -> str:
        return f"{RECORD_PREFIX}{self.service['ID']}"

    @property
    def version(self) -> int:
        return int(self.service["Version"]["Index"])

    @property
    def replicas(self) -> int:
        return int(self.service["Spec"]["Mode"]["Replicated"].get("Replicas") or 0)

    @property
    def runs_on_rollback(self) -> bool:
        """True if `docker service rollback` would restore the spec of a run, and so repeat it."""
        previous = self.service.get("PreviousSpec") or {}
        return bool(schedule_of(previous) and previous["Mode"]["Replicated"].get("Replicas"))

    @cached_property
    def cron(self) -> Cron:
        return Cron.parse(self.record.schedule)

    @cached_property
    def record(self) -> JobRecord:
        """The stored record. A new schedule counts from its deployment."""
        schedule, content = schedule_of(self.service["Spec"]), content_of(self.config)
        if content.get("schedule") != schedule:
            deployed = unix_time(self.service["UpdatedAt"])
            content |= {"schedule": schedule, "handled": max(deployed, content.get("handled", 0))}
        return JobRecord(**{field.name: content[field.name] for field in fields(JobRecord) if field.name in content})

    @property
    def task(self) -> Entry | None:
        """The task of the present run."""
        present = (task for task in self.tasks if task["DesiredState"] != "remove")
        return max(present, key=lambda task: str(task["CreatedAt"]), default=None)

    def fault(self, now: int) -> str:
        """Return the failed or missed run, also one that a stopped timer has not recorded."""
        try:
            if self.record.is_ahead_of(now):
                resumes = self.cron.spell(self.cron.next_after(self.record.handled))
                return f"no run starts before {resumes}, because the clock of a manager is or was wrong"
            return self._with_missed(now).fault
        except ValueError as error:
            return f"its schedule {error}"

    def decide(self, now: int) -> Decision:
        """Return the next step.

        :raises ValueError: somebody has set an unreadable schedule, or this host does not know its time zone.
        """
        record = self._with_missed(now)
        if record.phase == "running":
            return self._follow(record, now)
        if record.phase == "ended":
            return Decision(record, replicas=0) if self.replicas else Decision(replace(record, phase="idle"))
        if self.replicas:  # `docker service scale` has started it
            return Decision(record.started_by_hand(now))
        due = self.cron.next_after(record.handled)
        if due > now or self._obstacle(now):
            return Decision(record)
        claimed = replace(record, phase="running", handled=due, due=due, started=now, version=self.version)
        return Decision(claimed, replicas=1)

    def _with_missed(self, now: int) -> JobRecord:
        """Give up all due times but the latest, and that one too if it is too old."""
        record = self.record
        first = self.cron.next_after(record.handled)
        if first > now:
            return record
        recent = self.cron.times_after(max(record.handled, now - LATEST_START_SECONDS))
        latest = max(takewhile(lambda due: due <= now, recent), default=now + 1)
        if latest == first:
            return record
        cause = self._obstacle(now) or "no manager started it in time"
        fault = f"its run of {self.cron.spell(first)} was missed: {cause}"
        return replace(record, handled=latest - 1, fault=fault, fault_time=now)

    def _obstacle(self, now: int) -> str:
        """Return why no run can start."""
        if obstacle := next(filter(None, map(self._obstacle_in, self.tasks)), ""):
            return obstacle
        return "an update was holding it back" if now < self.record.paused_until else ""

    def _obstacle_in(self, task: Entry) -> str:
        state, node = task["Status"]["State"], self.nodes.get(task.get("NodeID", ""))
        if state in ENDED:
            return "the previous run was being cleared away" if task["DesiredState"] == "remove" else ""
        if node is None:
            return "" if task.get("NodeID") else "the previous run was waiting for a node"
        if node["Status"]["State"] != "down":
            return f"the previous run had not ended on {host_of(node)}"
        # A silent node may only be cut off. It has not got a task that it never accepted.
        return "" if state == "assigned" else f"the previous run may still be active on {host_of(node)}, which is down"

    def _follow(self, record: JobRecord, now: int) -> Decision:
        is_late = now - record.due > LATEST_START_SECONDS
        if self.version == record.version and not is_late:  # its manager has failed right after the claim
            return Decision(record, replicas=1)
        if self.replicas and self.task and self.task["Status"]["State"] == "complete":
            fault = record.fault if record.fault_time > record.started else ""
            return Decision(replace(record, phase="ended", succeeded=now, fault=fault), replicas=0)
        if failure := self._failure(is_late=is_late) or self._overrun(now):
            fault = f"its run of {self.cron.spell(record.due)} {failure}"
            return Decision(replace(record, phase="ended", fault=fault, fault_time=now), replicas=0)
        return Decision(record)

    def _overrun(self, now: int) -> str:
        """Count the time from the start of the container, without the wait for a node or an image."""
        task, limit = self.task, time_limit_of(self.service["Spec"])
        if not (limit and task and task["Status"]["State"] == "running"):
            return ""
        started = unix_time(task["Status"]["Timestamp"])
        return f"was stopped at its time limit of {limit} s" if now - started >= limit else ""

    def _failure(self, *, is_late: bool) -> str:
        if not self.replicas:
            return "was stopped by a deployment or by hand"
        task = self.task
        error = task["Status"].get("Err") if task else ""
        if task is None or not task.get("NodeID"):
            return f"was missed: {error or 'Swarm did not start it'}" if is_late else ""
        if task["Status"]["State"] not in ENDED and task["DesiredState"] != "shutdown":
            return ""
        host = host_of(self.nodes[task["NodeID"]]) if task["NodeID"] in self.nodes else "a removed node"
        return f"failed on {host}: {error or 'the node went down or was drained'}"


def jobs_in(
    configs: Sequence[Entry], services: Sequence[Entry], tasks: Sequence[Entry], nodes: Sequence[Entry]
) -> list[Job]:
    """Return the scheduled jobs. Read the lists in this order, so that no record is newer than a task."""
    records, by_id = records_in(configs), {node["ID"]: node for node in nodes}
    return [
        Job(
            service,
            records.get(f"{RECORD_PREFIX}{service['ID']}"),
            [task for task in tasks if task.get("ServiceID") == service["ID"]],
            by_id,
        )
        for service in services
        if schedule_of(service["Spec"])
    ]
