"""The messages for the findings about a swarm, and for errors of backups and certificates. No I/O; runs on hosts."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from metalswarm.cluster.scheduled_job import scheduled_jobs
from metalswarm.features.notify.alerts import SEE_STATUS, Fault, Faults, planned
from metalswarm.model.checks import SwarmFinding, check_node, check_service
from metalswarm.model.entries import Entry, part, unix_time
from metalswarm.model.facts import NodeFacts, ReplicaCount, ServiceFacts
from metalswarm.model.finding import Severity
from metalswarm.model.labels import TRIAL_LABEL
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health, replicas_by_host
from metalswarm.model.restarts import keeps_failing
from metalswarm.model.service import Service
from metalswarm.model.service_state import HOST_LOST, Phase, latest_run
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task

_SOON, _START_SECONDS = 30, 600
_NOT_POSTED = "an error that is not posted, because it may have a secret"
_SEE_OUTPUT = "`metalswarm logs {name}` shows its output"


@dataclass(frozen=True)
class _Message:
    """Templates for the findings with one code. The defaults serve every rule that has no entry in `_MESSAGES`.

    `{words}` are those of the symptom, `{both}` adds the kind of its cause, and `{either}` prefers that kind.

    :ivar alert: subject under which the swarm stores the alert. A change would repeat the messages of open alerts.
    """

    alert: str = "{subject}, {code}"
    text: str = "{subject}: {both}"
    patience: int = 90
    advice: str = SEE_STATUS


_MESSAGES = {
    "service-down": _Message("service {name}", "service {name} is down: {either}", _SOON, ""),
    "crash-loop": _Message("service {name}", "service {name} keeps restarting: {either}", _SOON, _SEE_OUTPUT),
    # A release or a reboot takes a replica for some minutes.
    "tasks-missing": _Message(patience=_START_SECONDS),
    "no-spare": _Message("spare of {name}", "service {name} has {words}", _START_SECONDS),
    "below-minimum": _Message("minimum of {name}", "service {name} has {words}", _SOON),
    "job-failed": _Message("job {name}", "job {name} has failed: {either}", _SOON, _SEE_OUTPUT),
    "job-unfinished": _Message("job {name}"),
    "scheduled-run": _Message("job {name}", "job {name}: {both}", 0, _SEE_OUTPUT),
    "node-not-ready": _Message("node {name}", "node {name} is down", _SOON, ""),
}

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
    r"starting container failed",
    r"(update|rollback) (paused|rolled back) due to failure|rollback completed",
    re.escape(HOST_LOST),
)
_BACKUP_ERRORS = (
    r"the repository is gone|its login is refused|its server does not answer|its certificate is not trusted",
    r"the repository is locked|wrong password|no space left on device|disk quota exceeded",
    r"needs [\d.]+[KMGT]?i?B free|less than [\d.]+[KMGT]?i?B are free|the copy took longer than [\d.]+ s",
    r"backup\.volumes\.dump|saved at different times|is being moved|during the copy",
    r"repository contains errors",
)
# Errors of Consul, lego and ACME servers.
_ORDER_ERRORS = (
    r"No cluster leader|unrecognized DNS provider",
    r"credentials information are missing|error presenting token|time limit exceeded",
    r"could not resolve",
    r"\b(rateLimited|unauthorized|rejectedIdentifier|invalidContact|connection|caa|dns|tls|serverInternal)(?= ::)",
    r"connection refused|no such host|timeout|certificate signed by unknown authority",
)


def swarm_faults(swarm: Snapshot, configs: Sequence[Entry], networks: Mapping[str, Entry], now: int) -> Faults:
    """Return the faults that the leader sees.

    :param networks: verbose inspections of the networks of the services with a minimum, by ID.
    """
    faults = dict(_of_nodes(swarm.nodes))
    failed_runs = {job.name: job.symptom(now) for job in scheduled_jobs(configs, swarm)}
    for service in swarm.services:
        is_trial = TRIAL_LABEL in service.labels  # its update reports the result
        if not is_trial and (service.schedule or service.replicas != 0):
            facts = ServiceFacts(
                service,
                swarm,
                now,
                missing_hosts=_abandoned_hosts(service, swarm),
                replicas=_count_replicas(service, swarm, networks) if service.minimum else None,
                failed_run=failed_runs.get(service.name),
            )
            faults.update(_of_service(facts))
    return faults


def _of_nodes(nodes: Sequence[Node]) -> Iterator[tuple[str, Fault | None]]:
    # A host that has joined again may still have its old entry.
    working = {node.full_host for node in nodes if node.ready}
    for node in (node for node in nodes if node.ready or node.full_host not in working):
        for finding in check_node(NodeFacts(node)):
            # A new leader calls all nodes unknown until they have reported to it.
            is_planned = node.drained or not (node.ready or node.down)
            work = "has been out of service" if is_planned else ""
            yield from _announce(finding, finding.code, node.full_host, work).items()
            if not node.ready:
                yield f"{finding.subject}, manager-unreachable", None


def _of_service(facts: ServiceFacts) -> Faults:
    service = facts.service
    faults: dict[str, Fault | None] = {}
    findings = {_message_code(finding, facts): finding for finding in check_service(facts)}
    if findings.keys() & {"service-down", "crash-loop"}:  # a lesser fault neither begins nor ends meanwhile
        faults = dict.fromkeys(f"service {service.name}, {code}" for code in ("tasks-missing", "update-failed"))
    # Swarm has removed the tasks of an old run, or has yet to create them.
    if service.is_job and facts.tasks and not latest_run(service, facts.tasks):
        faults[f"job {service.name}"] = None
    explained = ("service-down", "tasks-missing") if "crash-loop" in findings else ()
    for code, finding in findings.items():
        if code and code not in explained:
            faults.update(_announce(finding, code, service.name, _planned_work(code, finding, facts)))
    return faults


def _message_code(finding: SwarmFinding, facts: ServiceFacts) -> str:
    """Return an empty string for a note. A start is an exception, because it becomes a fault if it does not end."""
    if finding.code == "tasks-missing" and facts.state.phase is Phase.FAILS:  # no wait helps
        return "crash-loop"
    if finding.code != "starting":
        return finding.code if finding.severity > Severity.NOTE else ""
    if facts.service.is_job:
        return "job-unfinished"
    return "tasks-missing" if facts.has_running_task else "service-down"


def _announce(finding: SwarmFinding, code: str, name: str, planned_work: str) -> Faults:
    message, words, cause = _MESSAGES.get(code, _Message()), finding.symptom.words, finding.symptom.cause
    kind = cause and _kind_of(cause, _TASK_ERRORS)
    both = ": ".join(filter(None, (words or ("" if kind else code), kind)))
    fields = {"subject": finding.subject, "name": name, "code": code, "words": words}
    alert, text, advice = (
        template.format(both=both, either=kind or words, **fields)
        for template in (message.alert, message.text, message.advice)
    )
    if planned_work:
        return planned(alert, planned_work, alert.removesuffix(f", {code}"))
    return {alert: Fault(text, message.patience, advice)}


def _planned_work(code: str, finding: SwarmFinding, facts: ServiceFacts) -> str:
    """Return the state of a service whose finding may be the result of planned work; else an empty string."""
    if code == "job-unfinished":
        return "has been unfinished"
    if code == "service-down":
        return _planned_outage(facts)
    if code != "tasks-missing":
        return ""
    if finding.code == "starting":
        return "has been starting"
    is_draining = facts.state.phase is Phase.WAITS and any(
        node.drained and facts.service.fits(node) for node in facts.swarm.nodes
    )
    return "has been short of tasks, waiting for a drained node," if is_draining else ""


def _planned_outage(facts: ServiceFacts) -> str:
    swarm, tasks = facts.swarm, [task for task in facts.tasks if task.wanted != "remove"]

    def is_out_of_service(id_: str) -> bool:
        node = swarm.node(id_)
        return node is None or node.drained

    bindings = (swarm.bindings[volume] for volume in facts.service.bound_volumes & swarm.bindings.keys())
    if any(binding.stopped or (binding.node and is_out_of_service(binding.node)) for binding in bindings):
        return "has been stopped, waiting for its volume,"
    nodes = [task.node for task in tasks if task.node]
    if nodes and is_out_of_service(nodes[-1]):
        return "has been stopped, waiting for a drained node,"
    return "has been starting" if not tasks or _is_starting(tasks, facts.now) else ""


def _is_starting(tasks: Sequence[Task], now: float) -> bool:
    """Return True while a task gets its image or its first health check, unless it follows a failure."""
    *earlier, newest = tasks
    is_under_way = not (newest.has_ended or newest.state == "pending" or newest.wanted == "shutdown")
    has_failed = any(task.state in ("failed", "complete") for task in earlier[-1:]) or keeps_failing(newest, tasks)
    return is_under_way and not has_failed and now - unix_time(newest.created) < _START_SECONDS


def _abandoned_hosts(service: Service, swarm: Snapshot) -> list[str]:
    """Return the former hosts of a global service that no node runs or takes. Swarm calls such a service complete."""
    tasks = [task for task in swarm.tasks_of(service.name) if task.wanted != "remove"] if service.is_global else []
    if service.may_rest and tasks and tasks[-1].state == "complete":
        return []
    if any(task.is_serving for task in tasks) or any(node.open and service.fits(node) for node in swarm.nodes):
        return []
    return sorted({swarm.node_hosts.get(task.node, "a removed node") for task in tasks})


def _count_replicas(service: Service, swarm: Snapshot, networks: Mapping[str, Entry]) -> ReplicaCount:
    replicas = replicas_by_host(service, swarm, {task.id: Health.HEALTHY for task in swarm.tasks_of(service.name)})
    # After an election, Swarm also calls a broken replica running. Only healthy ones are in its DNS.
    count = min([[*replicas.values()].count(Health.HEALTHY), *_tasks_in_dns(service, networks)])
    return ReplicaCount(count, f"{count} running, and its minimum is {service.minimum}")


def _tasks_in_dns(service: Service, networks: Mapping[str, Entry]) -> Iterator[int]:
    """Count them on each of the service's networks. A host knows them only where it has a container."""
    for network in (networks[id_] for id_ in service.networks):
        if network.get("Containers"):
            yield len(part(network, "Services", service.name).get("Tasks") or ())


def backup_fault(subject: str, error: str) -> Fault:
    """Return the fault for an error file of the backups. They are rewritten in place, so one look is no proof."""
    text = f"{subject.removesuffix(' failed:')} failed: {_kind_of(error, _BACKUP_ERRORS)}"
    return Fault(text, 5, "`metalswarm status` shows the whole error")


def certificate_fault(state: str, error: str, words: str) -> Fault:
    """Return a fault of the certificate service. Managers copy its list once a minute, so a new leader may be behind.

    :param words: of the certificate service itself for the error; empty if it has only that of another program.
    """
    if not error:
        return Fault(state, 70)
    kind = _kind_of(error, _ORDER_ERRORS, "" if words else _NOT_POSTED)
    return Fault(": ".join(filter(None, (state, words, kind))), 70, "`metalswarm status` shows the whole error")


def _kind_of(error: str, kinds: Sequence[str], otherwise: str = _NOT_POSTED) -> str:
    matches = (re.search(kind, error, re.IGNORECASE) for kind in kinds)
    return next((match[0] for match in matches if match), otherwise)
