"""The faults of a swarm's nodes, services and jobs. No I/O; runs on the managers."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from metalswarm.cluster.scheduled_job import scheduled_jobs
from metalswarm.features.notify.alerts import Fault, Faults, planned
from metalswarm.model.entries import Entry, part, unix_time
from metalswarm.model.labels import HOST_LABEL, TRIAL_LABEL
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health, replicas_by_host
from metalswarm.model.restarts import find_crash_loop, keeps_failing
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, examine_service, latest_run
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task, cause_of

_PATIENCE = 30
_START_SECONDS = 600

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


def swarm_faults(swarm: Snapshot, configs: Sequence[Entry], networks: Mapping[str, Entry], now: int) -> Faults:
    """Return the faults that the leader sees.

    :param networks: verbose inspections of the networks of the services with a minimum, by ID.
    """
    faults = dict(_of_nodes(swarm.nodes))
    for job in scheduled_jobs(configs, swarm):
        if fault := job.fault(now):
            faults[f"job {job.name}"] = _of_scheduled_job(job.name, fault)
    for service in swarm.services:
        tasks = [task for task in swarm.tasks_of(service.name) if task.wanted != "remove"]
        is_trial = TRIAL_LABEL in service.labels  # its update reports the result
        if tasks and not (service.schedule or is_trial):
            faults.update(_of_job(service, tasks, swarm) if service.is_job else _of_service(service, tasks, swarm, now))
            faults.update(_of_minimum(service, swarm, networks))
    return faults


def _of_nodes(nodes: Sequence[Node]) -> Iterator[tuple[str, Fault | None]]:
    # Hosts that were joined by hand may differ only in their domain.
    subjects = {node.id: f"node {node.labels.get(HOST_LABEL) or node.name or node.id}" for node in nodes}
    # A host that has joined again may still have its old entry.
    working = {subjects[node.id] for node in nodes if node.ready}
    for node in nodes:
        if (subject := subjects[node.id]) in working:
            continue
        if node.down and not node.drained:
            yield subject, Fault(f"{subject} is down", _PATIENCE)
        else:
            yield from planned(subject, "has been out of service").items()


def _of_service(service: Service, tasks: Sequence[Task], swarm: Snapshot, now: int) -> Faults:
    subject = f"service {service.name}"
    if service.replicas == 0:
        return {}
    if loop := find_crash_loop(service, swarm, now):
        text = f"{subject} keeps restarting: {_task_error(loop.cause)}"
        return {subject: Fault(text, _PATIENCE, _show_output(service.name))}
    state = examine_service(service, tasks, swarm.nodes)
    if state.phase is Phase.FAILS and state.cause and 0 < state.running < state.wanted:
        return {subject: Fault(f"{subject} keeps restarting: {_task_error(state.cause)}", _PATIENCE)}
    states = [task.state for task in tasks if task.wanted != "ready"]
    if any(task.is_serving for task in tasks) or (service.may_rest and states[-1:] == ["complete"]):
        return {}
    if work := _planned_state(service, tasks, swarm, now):
        return planned(subject, work)
    return {subject: Fault(f"{subject} is down: {_task_error(cause_of(tasks))}", _PATIENCE)}


def _planned_state(service: Service, tasks: Sequence[Task], swarm: Snapshot, now: int) -> str:
    """Return the planned work that keeps a service from running; empty if there is none."""

    def is_out_of_service(id_: str) -> bool:
        node = swarm.node(id_)
        return node is None or node.drained

    bindings = (swarm.bindings[volume] for volume in service.bound_volumes & swarm.bindings.keys())
    if any(binding.stopped or (binding.node and is_out_of_service(binding.node)) for binding in bindings):
        return "has been stopped, waiting for its volume,"
    nodes = [task.node for task in tasks if task.node]
    if nodes and is_out_of_service(nodes[-1]):
        return "has been stopped, waiting for a drained node,"
    return "has been starting" if _is_starting(tasks, now) else ""


def _is_starting(tasks: Sequence[Task], now: int) -> bool:
    """Return True while a task gets its image or its first health check, unless it follows a failure."""
    *earlier, newest = tasks
    is_under_way = not (newest.has_ended or newest.state == "pending" or newest.wanted == "shutdown")
    has_failed = any(task.state in ("failed", "complete") for task in earlier[-1:]) or keeps_failing(newest, tasks)
    return is_under_way and not has_failed and now - unix_time(newest.created) < _START_SECONDS


def _of_job(job: Service, tasks: Sequence[Task], swarm: Snapshot) -> Faults:
    """Check the latest run of a job of a release."""
    subject, state, run = f"job {job.name}", examine_service(job, tasks, swarm.nodes), latest_run(job, tasks)
    if not run:  # Swarm has removed the tasks of an old run, or has yet to create them
        return {subject: None}
    is_over = all(task.has_ended for task in run)
    if state.phase is Phase.FAILS or (is_over and state.cause):
        text = f"{subject} has failed: {_task_error(cause_of(run, overcome=True))}"
        return {subject: Fault(text, _PATIENCE, _show_output(job.name))}
    return {} if is_over or state.phase is Phase.RUNS else planned(subject, "has been unfinished")


def _of_minimum(service: Service, swarm: Snapshot, networks: Mapping[str, Entry]) -> Faults:
    """Check a service with a minimum. A release or a reboot takes its spare replica for some minutes."""
    name, minimum = service.name, service.minimum
    if not minimum:
        return {}
    replicas = replicas_by_host(service, swarm, {task.id: Health.HEALTHY for task in swarm.tasks_of(name)})
    # After an election, Swarm also calls a broken replica running. Only healthy ones are in its DNS.
    count = min([[*replicas.values()].count(Health.HEALTHY), *_tasks_in_dns(service, networks)])
    if count > minimum:
        return {}
    seen, advice = f"{count} running, and its minimum is {minimum}", "`metalswarm status` shows what to do"
    faults = {f"spare of {name}": Fault(f"service {name} has no replica to spare: {seen}", _START_SECONDS, advice)}
    if count < minimum:
        faults[f"minimum of {name}"] = Fault(f"service {name} has too few replicas: {seen}", _PATIENCE, advice)
    return faults


def _tasks_in_dns(service: Service, networks: Mapping[str, Entry]) -> Iterator[int]:
    """Count them on each of the service's networks. A host knows them only where it has a container."""
    for network in (networks[id_] for id_ in service.networks):
        if network.get("Containers"):
            yield len(part(network, "Services", service.name).get("Tasks") or ())


def _task_error(error: str) -> str:
    return _kind_of(error, _TASK_ERRORS) if error else "no task is running"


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
