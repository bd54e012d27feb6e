"""Jobs that have ended must not run again.

Swarm knows that a job is done only from the newest task of each replica. It deletes the tasks of a removed node, and
can replace a completed task whose node no longer meets its constraints. It also forgets which task is the newest when
their hosts reconnect (swarmkit, dispatcher.go: `AppliedAt`). So each run gets a new service, and a job that is in
danger is *retired*: it gets no replicas, or no nodes. The next `docker stack deploy` undoes this.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.model.entries import Entry, part
from metalswarm.model.labels import FAILED_JOB_LABEL, JOB_LABEL, RETIRED_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, examine_service
from metalswarm.model.task import Task, most_attempts

_NO_NODE = "node.id == none"


def retire_before_update(api: DockerApi, node: str, spec: Entry) -> None:
    """Retire the jobs that have run on a node, and that will not fit its new spec."""
    labels, role = spec.get("Labels") or {}, spec["Role"]
    _retire(api, node, lambda job, candidate: not job.fits(replace(candidate, labels=labels, wanted_role=role)))


def retire_before_removal(api: DockerApi, node: str) -> None:
    """Retire all jobs that have run on a node."""
    _retire(api, node, lambda job, candidate: True)


def retire_if_retried(api: DockerApi, job: Service, tasks: Sequence[Task]) -> None:
    """Retire a completed job if Swarm could take an earlier attempt for the last one."""
    attempts = most_attempts(task for task in tasks if task.node and task.wanted != "remove")
    if attempts > 1 and job.run and RETIRED_LABEL not in job.labels:
        _set_retired(api, job, has_failed=False)


def successor_of(job: Service) -> Service:
    """Return the job that takes the place of this one before its next run. It keeps the digest of the image.

    It counts as failed until Docker has deployed it.
    """
    job = as_deployed(job)
    successor = job.with_spec(Mode={"Global": {}}) if job.is_per_node else job.scaled(job.completions)
    labels = {**part(job.container, "Labels"), JOB_LABEL: "true"}
    return _retired(successor.with_container(Labels=labels), has_failed=True)


def stop_job(api: DockerApi, job: Service) -> None:
    """End the tasks of a job for good. A global job is removed until its next deployment."""
    if job.mode == "replicated-job":
        _set_retired(api, job, has_failed=True)
    else:
        api.service_remove(job.id)


def can_retire(job: Service, tasks: Sequence[Task], nodes: Sequence[Node]) -> bool:
    """Return True for a job of the configuration that has ended."""
    return bool(job.owner) and examine_service(job, tasks, nodes).phase in (Phase.RUNS, Phase.FAILS)


def as_deployed(service: Service) -> Service:
    """Return a service as it was before it was retired, or started by its schedule."""
    if service.schedule:
        return service.scaled(0)
    if RETIRED_LABEL not in service.labels:
        return service
    labels = {key: value for key, value in service.labels.items() if key not in (RETIRED_LABEL, FAILED_JOB_LABEL)}
    return _with_total(service.with_spec(Labels=labels), service.completions or int(service.labels[RETIRED_LABEL]))


def _retire(api: DockerApi, node: str, is_displaced: Callable[[Service, Node], bool]) -> None:
    jobs = [service for service in api.services() if service.completions]
    nodes = api.nodes() if jobs else ()
    for job in jobs:
        if not any(candidate.id == node and is_displaced(job, candidate) for candidate in nodes):
            continue
        tasks = api.service_tasks([job.id])
        if can_retire(job, tasks, nodes) and any(task.node == node for task in tasks):
            _set_retired(api, job, has_failed=examine_service(job, tasks, nodes).phase is Phase.FAILS)


def _retired(job: Service, *, has_failed: bool) -> Service:
    labels = {RETIRED_LABEL: str(job.completions)} | ({FAILED_JOB_LABEL: "true"} if has_failed else {})
    return _with_total(job.with_labels(labels), 0)


def _set_retired(api: DockerApi, job: Service, *, has_failed: bool) -> None:
    try:
        api.service_update(_retired(as_deployed(job), has_failed=has_failed))
    except EngineRefused as error:
        if error.status != 404 and not error.is_outdated:  # else it was removed, deployed or retired meanwhile
            raise


def _with_total(job: Service, total: int) -> Service:
    if job.swarm_mode == "global":
        own = [constraint for constraint in job.constraints if constraint != _NO_NODE]
        return job.with_constraints([*own, _NO_NODE] if RETIRED_LABEL in job.labels else own)
    if job.swarm_mode == "replicated":
        return job.scaled(total)
    return job.with_spec(Mode={"ReplicatedJob": {**job.spec["Mode"]["ReplicatedJob"], "TotalCompletions": total}})
