"""The faults of a swarm's nodes, services and jobs. No I/O; runs on the managers."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from metalswarm.cluster.job import is_job, run_of
from metalswarm.cluster.scheduled_job import jobs_in, schedule_of
from metalswarm.cluster.timer_records import ENDED, Entry, host_of, unix_time
from metalswarm.features.notify.alerts import Fault, Faults, planned

_PATIENCE = 30
_START_SECONDS = 600
_CRASHES, _CRASH_SECONDS = 3, 600
_FAILED = ("failed", "rejected")
_BOUND = re.compile(r"node\.labels\.(metalswarm\.volume\.[^\s=]+)")
_TRIAL_LABEL = "metalswarm.trial"
_MINIMUM_LABEL = "metalswarm.min-replicas"

# An error may quote a command with a password, and a host does not know which words are secret. So a message has only
# the part of an error that one of these patterns matches. The first pattern that matches counts.
_TASK_ERRORS = (
    r"task: non-zero exit \(\d{1,3}\)(: dockerexec: unhealthy container)?",
    r"unhealthy container",
    r"no suitable node( \(([a-z -]+ on \d+ nodes?(; )?)+\))?",
    r"No such image",
    r"executable file not found|bind source path does not exist|invalid mount config",
    r"address already in use|port is already allocated",
    r"no space left on device|permission denied|no such file or directory",
    r"the node went down or was drained",
    r"starting container failed",
)
_BACKUP_ERRORS = (
    r"the repository is gone|its login is refused|its server does not answer|its certificate is not trusted",
    r"the repository is locked|wrong password|no space left on device|disk quota exceeded",
    r"needs [\d.]+[KMGT]?i?B free|less than [\d.]+[KMGT]?i?B are free|the copy took longer than [\d.]+ s",
    r"backup\.volumes\.dump|saved at different times|is being moved|during the copy",
    r"repository contains errors",
)
_ORDER_ERRORS = (
    r"Consul answers \d+(: No cluster leader)?|Consul does not (answer|let this host read the certificates)",
    r"the orders under Consul's lock did not finish|metalswarm-https has failed with \w+",
    r"no proxy forwards challenges on port 80|no certificates for reserved names",
    r"lego cannot be started|lego ended with status \d+|did not finish within \d+ s",
    r"lego is neither version 4 nor 5|a wildcard needs `https\.dns`|unrecognized DNS provider",
    r"credentials information are missing|error presenting token|time limit exceeded",
    r"could not resolve",
    r"\b(rateLimited|unauthorized|rejectedIdentifier|invalidContact|connection|caa|dns|tls|serverInternal)(?= ::)",
    r"connection refused|no such host|timeout|certificate signed by unknown authority",
)


@dataclass(frozen=True)
class Swarm:
    """The answers of a manager.

    :ivar labels: of the swarm, with the bindings of its volumes.
    :ivar networks: verbose inspections of the networks of :func:`networks_of_replicas`, by ID.
    """

    configs: Sequence[Entry]
    services: Sequence[Entry]
    tasks: Sequence[Entry]
    nodes: Sequence[Entry]
    labels: Mapping[str, str]
    networks: Mapping[str, Entry] = field(default_factory=dict)

    def faults(self, now: int) -> Faults:
        faults = dict(self._of_nodes())
        for job in jobs_in(self.configs, self.services, self.tasks, self.nodes):
            if fault := job.fault(now):
                faults[f"job {job.name}"] = _of_scheduled_job(job.name, fault)
        tasks: dict[str, list[Entry]] = {}
        for task in sorted(self.tasks, key=lambda task: str(task["CreatedAt"])):
            if task["DesiredState"] != "remove":
                tasks.setdefault(task.get("ServiceID", ""), []).append(task)
        for service in self.services:
            is_trial = _TRIAL_LABEL in (service["Spec"].get("Labels") or {})  # its update reports the result
            if service["ID"] in tasks and not schedule_of(service["Spec"]) and not is_trial:
                found = _Service(self, service, tasks[service["ID"]], now)
                faults.update({**found.faults(), **found.lost_redundancy()})
        return faults

    def _of_nodes(self) -> Iterator[tuple[str, Fault | None]]:
        # A host that has joined again may still have its old entry.
        working = {host_of(node) for node in self.nodes if node["Status"]["State"] == "ready"}
        for node in self.nodes:
            if (host := host_of(node)) in working:
                continue
            if node["Status"]["State"] == "down" and node["Spec"]["Availability"] != "drain":
                yield f"node {host}", Fault(f"node {host} is down", _PATIENCE)
            else:
                yield from planned(f"node {host}", "has been out of service").items()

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
        if is_job(self.entry):
            return self._of_job()
        subject = f"service {self.entry['Spec']['Name']}"
        if self.entry["Spec"]["Mode"].get("Replicated", {}).get("Replicas") == 0:
            return {}
        if self._keeps_crashing():
            advice = _show_output(self.entry["Spec"]["Name"])
            return {subject: Fault(f"{subject} keeps restarting: {_cause(self.tasks)}", _PATIENCE, advice)}
        if any(_state(task) == task["DesiredState"] == "running" for task in self.tasks) or self._has_done_its_work():
            return {}
        if self._waits_for_its_data():
            return planned(subject, "has been stopped, waiting for its volume,")
        if self._waits_for_a_drained_node():
            return planned(subject, "has been stopped, waiting for a drained node,")
        if self._is_starting():
            return planned(subject, "has been starting")
        return {subject: Fault(f"{subject} is down: {_cause(self.tasks)}", _PATIENCE)}

    def lost_redundancy(self) -> Faults:
        """Check a service with a minimum. A release or a reboot takes its spare replica for some minutes."""
        name, minimum = self.entry["Spec"]["Name"], _minimum_of(self.entry)
        ready = {node["ID"] for node in self.swarm.nodes if node["Status"]["State"] == "ready"}
        running = (task for task in self.tasks if _state(task) == task["DesiredState"] == "running")
        count = len({task.get("NodeID") for task in running} & ready)
        # After an election, Swarm also calls a broken replica running. Only healthy ones are in its DNS.
        count = min([count, *self._tasks_in_dns()])
        if not minimum or count > minimum:
            return {}
        seen, advice = f"{count} running, and its minimum is {minimum}", "`metalswarm status` shows what to do"
        faults = {f"spare of {name}": Fault(f"service {name} has no replica to spare: {seen}", _START_SECONDS, advice)}
        if count < minimum:
            faults[f"minimum of {name}"] = Fault(f"service {name} has too few replicas: {seen}", _PATIENCE, advice)
        return faults

    def _tasks_in_dns(self) -> Iterator[int]:
        """Count them on each of the service's networks. A host knows them only where it has a container."""
        for network in (self.swarm.networks.get(id_, {}) for id_ in networks_of_replicas([self.entry])):
            if network.get("Containers"):
                yield len((network.get("Services") or {}).get(self.entry["Spec"]["Name"], {}).get("Tasks") or ())

    def _of_job(self) -> Faults:
        """Check the latest run of a job of a release."""
        name = self.entry["Spec"]["Name"]
        subject = f"job {name}"
        latest = (self.entry.get("JobStatus") or {}).get("JobIteration"), run_of(self.entry["Spec"]["TaskTemplate"])
        run = [task for task in self.tasks if (task.get("JobIteration"), run_of(task["Spec"])) == latest]
        attempts = [*{_replica(task): task for task in run}.values()]
        unfinished = (task for task in attempts if _state(task) != "complete")
        if failed := [task for task in unfinished if _state(task) in _FAILED or task["DesiredState"] == "shutdown"]:
            return {subject: Fault(f"{subject} has failed: {_cause(failed)}", _PATIENCE, _show_output(name))}
        if not attempts:  # Swarm has removed the tasks of an old run, or has yet to create them
            return {subject: None}
        return {} if all(_state(task) in ENDED for task in attempts) else planned(subject, "has been unfinished")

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


def networks_of_replicas(services: Sequence[Entry]) -> set[str]:
    """Return the IDs of the networks of the services with a minimum."""
    templates = (service["Spec"]["TaskTemplate"] for service in services if _minimum_of(service))
    return {network["Target"] for template in templates for network in template.get("Networks") or ()}


def _minimum_of(service: Entry) -> int:
    label = (service["Spec"].get("Labels") or {}).get(_MINIMUM_LABEL, "")
    return int(label) if label.isdecimal() else 0


def _state(task: Entry) -> str:
    return str(task["Status"]["State"])


def _replica(task: Entry) -> str:
    """Return the slot of a task. Global services have none, and replicated jobs count theirs from 0."""
    return str(task.get("Slot") or ("" if "JobIteration" in task else task.get("NodeID")))


def _cause(tasks: Sequence[Entry]) -> str:
    errors = [task["Status"]["Err"] for task in tasks if task["Status"].get("Err")]
    return _kind_of(errors[-1], _TASK_ERRORS) if errors else "no task is running"


def _of_scheduled_job(name: str, fault: str) -> Fault:
    if failure := re.match(r"(its run of .*? failed on [^:]+): (.*)", fault, re.DOTALL):
        return Fault(f"job {name}: {failure[1]}: {_kind_of(failure[2], _TASK_ERRORS)}", advice=_show_output(name))
    return Fault(f"job {name}: {fault}")


def backup_fault(subject: str, error: str) -> Fault:
    """Return the fault for an error file of the backups. They are rewritten in place, so one look is no proof."""
    text = f"{subject.removesuffix(' failed:')} failed: {_kind_of(error, _BACKUP_ERRORS)}"
    return Fault(text, 5, "`metalswarm status` shows the whole error")


def certificate_fault(text: str) -> Fault:
    """Return the fault for a line of the certificate service, whose error follows the first colon.

    Each manager copies the list once a minute, so the list of a new leader may be behind.
    """
    what, _, error = text.partition(": ")
    if not error:
        return Fault(what, 70)
    return Fault(f"{what}: {_kind_of(error, _ORDER_ERRORS)}", 70, "`metalswarm status` shows the whole error")


def _show_output(service: str) -> str:
    return f"`metalswarm logs {service}` shows its output"


def _kind_of(error: str, kinds: Sequence[str]) -> str:
    matches = (re.search(kind, error, re.IGNORECASE) for kind in kinds)
    return next((match[0] for match in matches if match), "an error that is not posted, because it may have a secret")
