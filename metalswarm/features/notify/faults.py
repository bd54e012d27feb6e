"""The faults of a swarm's nodes, services and jobs. No I/O; runs on the managers."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from metalswarm.cluster.scheduled_job import jobs_in, schedule_of
from metalswarm.cluster.timer_records import ENDED, Entry, host_of, unix_time
from metalswarm.features.notify.alerts import Fault, Faults

_PATIENCE = 30
_START_SECONDS = 600
_CRASHES, _CRASH_SECONDS = 3, 600
_FAILED = ("failed", "rejected")
_BOUND = re.compile(r"node\.labels\.(metalswarm\.volume\.[^\s=]+)")


@dataclass(frozen=True)
class Swarm:
    """The answers of a manager.

    :ivar labels: of the swarm, with the bindings of its volumes.
    """

    configs: Sequence[Entry]
    services: Sequence[Entry]
    tasks: Sequence[Entry]
    nodes: Sequence[Entry]
    labels: Mapping[str, str]

    def faults(self, now: int) -> Faults:
        faults = dict(self._of_nodes())
        for job in jobs_in(self.configs, self.services, self.tasks, self.nodes):
            if fault := job.fault(now):
                faults[f"job {job.name}"] = Fault(f"job {job.name}: {fault}")
        tasks: dict[str, list[Entry]] = {}
        for task in sorted(self.tasks, key=lambda task: str(task["CreatedAt"])):
            if task["DesiredState"] != "remove":
                tasks.setdefault(task.get("ServiceID", ""), []).append(task)
        for service in self.services:
            if service["ID"] in tasks and not schedule_of(service["Spec"]):
                faults.update(_Service(self, service, tasks[service["ID"]], now).faults())
        return faults

    def _of_nodes(self) -> Iterator[tuple[str, Fault | None]]:
        # A host that has joined again may still have its old entry.
        working = {host_of(node) for node in self.nodes if node["Status"]["State"] == "ready"}
        for node in self.nodes:
            if (host := host_of(node)) not in working:
                is_down = node["Status"]["State"] == "down" and node["Spec"]["Availability"] != "drain"
                yield f"node {host}", Fault(f"node {host} is down", _PATIENCE) if is_down else None

    def is_out_of_service(self, node: str) -> bool:
        """Return True if somebody has drained or removed a node."""
        return not any(other["ID"] == node and other["Spec"]["Availability"] != "drain" for other in self.nodes)


@dataclass(frozen=True)
class _Service:
    """A service with its tasks, the newest last."""

    swarm: Swarm
    entry: Entry
    tasks: Sequence[Entry]
    now: int

    def faults(self) -> Faults:
        if "JobStatus" in self.entry:
            return self._of_job()
        subject = f"service {self.entry['Spec']['Name']}"
        if self.entry["Spec"]["Mode"].get("Replicated", {}).get("Replicas") == 0:
            return {}
        if self._keeps_crashing():
            return {subject: Fault(f"{subject} keeps restarting: {_cause(self.tasks)}", _PATIENCE)}
        if any(_state(task) == task["DesiredState"] == "running" for task in self.tasks) or self._has_done_its_work():
            return {}
        if self._is_starting() or self._waits_for_its_data() or self._waits_for_a_drained_node():
            return {subject: None}
        return {subject: Fault(f"{subject} is down: {_cause(self.tasks)}", _PATIENCE)}

    def _of_job(self) -> Faults:
        """Check the latest run of a job of a release."""
        subject = f"job {self.entry['Spec']['Name']}"
        run = [task for task in self.tasks if task.get("JobIteration") == self.entry["JobStatus"]["JobIteration"]]
        attempts = [*{_replica(task): task for task in run}.values()]
        if failed := [task for task in attempts if _state(task) in _FAILED]:
            return {subject: Fault(f"{subject} has failed: {_cause(failed)}", _PATIENCE)}
        return {} if attempts and all(_state(task) in ENDED for task in attempts) else {subject: None}

    def _keeps_crashing(self) -> bool:
        failed = (task for task in self.tasks if _state(task) in _FAILED and task["Spec"] == self.tasks[-1]["Spec"])
        recent = Counter(_replica(task) for task in failed if self._age(task) < _CRASH_SECONDS)
        running = (task for task in self.tasks if _state(task) == "running")
        # A task that has outlived the whole series of crashes has ended it.
        steady = {_replica(task) for task in running if self._age(task) > max(_PATIENCE, self._series_before(task))}
        return any(count >= _CRASHES for replica, count in recent.items() if replica not in steady)

    def _series_before(self, task: Entry) -> int:
        """Return the seconds that the last attempts before a task have taken."""
        history = [other for other in self.tasks if _replica(other) == _replica(task)]
        return self._age(history[-_CRASHES - 1 :][0]) - self._age(task)

    def _has_done_its_work(self) -> bool:
        """Return True for a service that is meant to end, or whose restart delay is its schedule."""
        policy = self.entry["Spec"]["TaskTemplate"].get("RestartPolicy") or {}
        may_rest = policy.get("Condition") in ("none", "on-failure") or policy.get("Delay", 0) >= 60 * 10**9
        states = [_state(task) for task in self.tasks if task["DesiredState"] != "ready"]
        return may_rest and states[-1:] == ["complete"]

    def _is_starting(self) -> bool:
        """Return True while a task gets its image or its first health check, unless it follows a failure."""
        *earlier, newest = self.tasks
        is_under_way = _state(newest) not in (*ENDED, "pending") and newest["DesiredState"] != "shutdown"
        has_failed = any(_state(task) in ("failed", "complete") for task in earlier[-1:])
        return is_under_way and not has_failed and self._age(newest) < _START_SECONDS

    def _waits_for_its_data(self) -> bool:
        """Return True during a move or a restore of its volume, and while the volume's host is out of service."""
        placement = self.entry["Spec"]["TaskTemplate"].get("Placement") or {}
        labels = _BOUND.findall(" ".join(placement.get("Constraints") or ()))
        bindings = (json.loads(self.swarm.labels[label]) for label in labels if label in self.swarm.labels)
        return any(
            binding.get("stopped") or (binding.get("node") and self.swarm.is_out_of_service(binding["node"]))
            for binding in bindings
        )

    def _waits_for_a_drained_node(self) -> bool:
        nodes = [task["NodeID"] for task in self.tasks if task.get("NodeID")]
        return bool(nodes) and self.swarm.is_out_of_service(nodes[-1])

    def _age(self, task: Entry) -> int:
        return self.now - unix_time(task["CreatedAt"])


def _state(task: Entry) -> str:
    return str(task["Status"]["State"])


def _replica(task: Entry) -> str:
    """Return the slot of a task. Global services have none, and replicated jobs count theirs from 0."""
    return str(task.get("Slot") or ("" if "JobIteration" in task else task.get("NodeID")))


def _cause(tasks: Sequence[Entry]) -> str:
    return next((task["Status"]["Err"] for task in reversed(tasks) if task["Status"].get("Err")), "no task is running")
