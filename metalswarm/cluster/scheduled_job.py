"""Decisions about a scheduled job. The managers' timers run this module too, with Python 3.9 and its standard library.

The job is a replicated service with no replicas and no restarts, which is scaled to 1 for each run.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from functools import cached_property
from itertools import takewhile
from typing import Literal

from metalswarm.cluster.cron import Cron
from metalswarm.cluster.timer_records import content_of, records_in
from metalswarm.model.entries import Entry, unix_time
from metalswarm.model.facts import Symptom
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task

RECORD_PREFIX = "metalswarm-job-"
LATEST_START_SECONDS = 3600
_CLOCK_TOLERANCE_SECONDS = 300


@dataclass(frozen=True)
class JobRecord:
    """The history of a job. Times are Unix times, and 0 means never.

    :ivar handled: all due times up to this one were started or missed.
    :ivar due, started: of the latest run.
    :ivar version: of the service when that run was claimed. Swarm accepts only one update of each version.
    :ivar fault: stays until a run succeeds that was started after `fault_time`.
    :ivar fault_words: the beginning of `fault`, without Swarm's error. Earlier versions did not record it.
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
    fault_words: str = ""

    @property
    def symptom(self) -> Symptom | None:
        if not self.fault:
            return None
        if not self.fault_words:
            return Symptom(cause=self.fault)
        return Symptom(self.fault_words, self.fault[len(f"{self.fault_words}: ") :])

    def with_fault(self, symptom: Symptom, now: int) -> JobRecord:
        return replace(self, fault=str(symptom), fault_words=symptom.words, fault_time=now)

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
    """

    service: Service
    config: Entry | None
    swarm: Snapshot

    @property
    def name(self) -> str:
        return self.service.name

    @property
    def record_name(self) -> str:
        return f"{RECORD_PREFIX}{self.service.id}"

    @property
    def replicas(self) -> int:
        return self.service.scale

    @property
    def runs_on_rollback(self) -> bool:
        """True if `docker service rollback` would restore the spec of a run, and so repeat it."""
        previous = self.service.previous
        return bool(previous and previous.schedule and previous.scale)

    @cached_property
    def cron(self) -> Cron:
        return Cron.parse(self.record.schedule)

    @cached_property
    def record(self) -> JobRecord:
        """The stored record. A new schedule counts from its deployment."""
        schedule, content = self.service.schedule, content_of(self.config)
        if content.get("schedule") != schedule:
            deployed = unix_time(self.service.updated)
            content |= {"schedule": schedule, "handled": max(deployed, content.get("handled", 0))}
        return JobRecord(**{field.name: content[field.name] for field in fields(JobRecord) if field.name in content})

    @property
    def task(self) -> Task | None:
        """The task of the present run."""
        return next((task for task in reversed(self.swarm.tasks_of(self.name)) if task.wanted != "remove"), None)

    def fault(self, now: int) -> str:
        return str(self.symptom(now) or "")

    def symptom(self, now: int) -> Symptom | None:
        """Return the failed or missed run, also one that a stopped timer has not recorded."""
        try:
            if self.record.is_ahead_of(now):
                resumes = self.cron.spell(self.cron.next_after(self.record.handled))
                return Symptom(f"no run starts before {resumes}, because the clock of a manager is or was wrong")
            return self._with_missed(now).symptom
        except ValueError as error:
            return Symptom(f"its schedule {error}")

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
        claimed = replace(record, phase="running", handled=due, due=due, started=now, version=self.service.version)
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
        missed = Symptom(f"its run of {self.cron.spell(first)} was missed: {cause}")
        return replace(record, handled=latest - 1).with_fault(missed, now)

    def _obstacle(self, now: int) -> str:
        """Return why no run can start."""
        if obstacle := next(filter(None, map(self._obstacle_in, self.swarm.tasks_of(self.name))), ""):
            return obstacle
        return "an update was holding it back" if now < self.record.paused_until else ""

    def _obstacle_in(self, task: Task) -> str:
        if task.has_ended:
            return "the previous run was being cleared away" if task.wanted == "remove" else ""
        if (node := self.swarm.node(task.node)) is None:
            return "" if task.node else "the previous run was waiting for a node"
        if not node.down:
            return f"the previous run had not ended on {node.host}"
        # A silent node may only be cut off. It has not got a task that it never accepted.
        return "" if task.state == "assigned" else f"the previous run may still be active on {node.host}, which is down"

    def _follow(self, record: JobRecord, now: int) -> Decision:
        is_late = now - record.due > LATEST_START_SECONDS
        if self.service.version == record.version and not is_late:  # its manager has failed right after the claim
            return Decision(record, replicas=1)
        if self.replicas and self.task and self.task.state == "complete":
            fault = record.fault if record.fault_time > record.started else ""
            return Decision(replace(record, phase="ended", succeeded=now, fault=fault), replicas=0)
        if failure := self._failure(is_late=is_late) or self._overrun(now):
            failure = replace(failure, words=f"its run of {self.cron.spell(record.due)} {failure.words}")
            return Decision(replace(record, phase="ended").with_fault(failure, now), replicas=0)
        return Decision(record)

    def _overrun(self, now: int) -> Symptom | None:
        """Count the time from the start of the container, without the wait for a node or an image."""
        task, limit = self.task, self.service.time_limit
        if not (limit and task and task.state == "running"):
            return None
        started = unix_time(task.changed)
        return Symptom(f"was stopped at its time limit of {limit} s") if now - started >= limit else None

    def _failure(self, *, is_late: bool) -> Symptom | None:
        if not self.replicas:
            return Symptom("was stopped by a deployment or by hand")
        task = self.task
        if task is None or not task.node:
            return _explained("was missed", task, "Swarm did not start it") if is_late else None
        if not task.has_ended and task.wanted != "shutdown":
            return None
        host = self.swarm.node_hosts.get(task.node, "a removed node")
        return _explained(f"failed on {host}", task, "the node went down or was drained")


def _explained(words: str, task: Task | None, otherwise: str) -> Symptom:
    return Symptom(words, task.message) if task and task.message else Symptom(f"{words}: {otherwise}")


def scheduled_jobs(configs: Sequence[Entry], swarm: Snapshot) -> list[Job]:
    """Return the scheduled jobs. Read the configs first, so that no record is newer than a task."""
    records, scheduled = records_in(configs), (service for service in swarm.services if service.schedule)
    return [Job(service, records.get(f"{RECORD_PREFIX}{service.id}"), swarm) for service in scheduled]
