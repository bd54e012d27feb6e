"""Jobs that have ended must not run again.

Swarm knows that a job is done only from the newest task of each replica. It deletes the tasks of a removed node, and
can replace a completed task whose node no longer meets its constraints. It also forgets which task is the newest when
their hosts reconnect (swarmkit, dispatcher.go: `AppliedAt`). So each run gets a new service, and a job that is in
danger is *retired*: it gets no replicas, or no nodes. The next `docker stack deploy` undoes this.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from metalswarm.cluster.job import JOB_LABEL, completions_of, mode_of, run_of
from metalswarm.cluster.scheduled_job import scaled, schedule_of
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.swarm.spec import OWNER_LABEL
from metalswarm.swarm.tasks.listing import read_candidates, read_tasks, service_of
from metalswarm.swarm.tasks.placement import NodeCandidate, Service, Task, fits, place_of
from metalswarm.swarm.tasks.service_state import FAILED_JOB_LABEL, Phase, examine_service

_Spec = Mapping[str, Any]
# Label of a retired job with the total that its file asks for.
_TOTAL_LABEL = "metalswarm.retired"
_NO_NODE = "node.id == none"


def retire_before_update(api: DockerApi, node: str, spec: _Spec) -> None:
    """Retire the jobs that have run on a node, and that will not fit its new spec."""
    labels, role = spec.get("Labels") or {}, spec["Role"]
    _retire(api, node, lambda job, candidate: not fits(job, replace(candidate, labels=labels, role=role)))


def retire_before_removal(api: DockerApi, node: str) -> None:
    """Retire all jobs that have run on a node."""
    _retire(api, node, lambda job, candidate: True)


def retire_if_retried(api: DockerApi, entry: _Spec, tasks: Sequence[Task]) -> None:
    """Retire a completed job if Swarm could take an earlier attempt for the last one."""
    attempts = [place_of(task) for task in tasks if task.node and task.wanted != "remove"]
    is_active = run_of(entry["Spec"]["TaskTemplate"]) and _TOTAL_LABEL not in entry["Spec"]["Labels"]
    if len(attempts) > len({*attempts}) and is_active:
        _set_retired(api, entry, has_failed=False)


def successor_of(spec: _Spec) -> _Spec:
    """Return the job that takes the place of this one before its next run. It keeps the digest of the image.

    It counts as failed until Docker has deployed it.
    """
    spec = as_deployed(spec)
    template = spec["TaskTemplate"]
    labels = {**(template["ContainerSpec"].get("Labels") or {}), JOB_LABEL: "true"}
    template = {**template, "ContainerSpec": {**template["ContainerSpec"], "Labels": labels}}
    mode = {"Global": {}} if mode_of(spec) == "GlobalJob" else {"Replicated": {"Replicas": completions_of(spec)}}
    return _retired({**spec, "Mode": mode, "TaskTemplate": template}, has_failed=True)


def stop_job(api: DockerApi, entry: _Spec) -> None:
    """End the tasks of a job for good. A global job is removed until its next deployment."""
    if mode_of(entry["Spec"]) == "ReplicatedJob":
        _set_retired(api, entry, has_failed=True)
    else:
        api.service_remove(entry["ID"])


def can_retire(entry: _Spec, tasks: Sequence[Task], nodes: Sequence[NodeCandidate]) -> bool:
    """Return True for a job of the configuration that has ended."""
    is_own = OWNER_LABEL in (entry["Spec"].get("Labels") or {})
    return is_own and examine_service(entry, tasks, nodes).phase in (Phase.RUNS, Phase.FAILS)


def as_deployed(spec: _Spec) -> _Spec:
    """Return the spec that a service had before it was retired, or started by its schedule."""
    if schedule_of(spec):
        return scaled(spec, 0)
    labels = dict(spec.get("Labels") or {})
    if _TOTAL_LABEL not in labels:
        return spec
    total = int(labels.pop(_TOTAL_LABEL))
    labels.pop(FAILED_JOB_LABEL, None)
    return _with_total(spec, completions_of(spec) or total, labels)


def _retire(api: DockerApi, node: str, is_displaced: Callable[[Service, NodeCandidate], bool]) -> None:
    jobs = [entry for entry in api.services() if completions_of(entry["Spec"])]
    nodes = read_candidates(api) if jobs else ()
    for entry in jobs:
        if not any(candidate.id == node and is_displaced(service_of(entry), candidate) for candidate in nodes):
            continue
        tasks = read_tasks(api, [entry["ID"]])
        if can_retire(entry, tasks, nodes) and any(task.node == node for task in tasks):
            _set_retired(api, entry, has_failed=examine_service(entry, tasks, nodes).phase is Phase.FAILS)


def _retired(spec: _Spec, *, has_failed: bool) -> _Spec:
    labels = {**spec["Labels"], _TOTAL_LABEL: str(completions_of(spec))}
    if has_failed:
        labels[FAILED_JOB_LABEL] = "true"
    return _with_total(spec, 0, labels)


def _set_retired(api: DockerApi, entry: _Spec, *, has_failed: bool) -> None:
    spec = _retired(as_deployed(entry["Spec"]), has_failed=has_failed)
    try:
        api.service_update(entry["ID"], int(entry["Version"]["Index"]), spec)
    except EngineRefused as error:
        if error.status != 404 and not error.is_outdated:  # else it was removed, deployed or retired meanwhile
            raise


def _with_total(spec: _Spec, total: int, labels: Mapping[str, str]) -> _Spec:
    if "Global" in spec["Mode"]:
        template, placement = spec["TaskTemplate"], spec["TaskTemplate"].get("Placement") or {}
        own = [constraint for constraint in placement.get("Constraints") or () if constraint != _NO_NODE]
        placement = {**placement, "Constraints": [*own, _NO_NODE] if _TOTAL_LABEL in labels else own}
        return {**spec, "Labels": labels, "TaskTemplate": {**template, "Placement": placement}}
    if "Replicated" in spec["Mode"]:
        return scaled({**spec, "Labels": labels}, total)
    mode = {"ReplicatedJob": {**spec["Mode"]["ReplicatedJob"], "TotalCompletions": total}}
    return {**spec, "Labels": labels, "Mode": mode}
