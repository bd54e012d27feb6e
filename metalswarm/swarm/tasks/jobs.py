"""Jobs that have ended must not run again because a node changes.

Swarm knows that a job is done only from its tasks. It deletes the tasks of a removed node, and can replace a completed
task whose node no longer meets its constraints. Before that, such a job is *retired*: it gets a total of zero runs.
The next `docker stack deploy` undoes this.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from metalswarm.cluster.job import completions_of
from metalswarm.cluster.scheduled_job import scaled, schedule_of
from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.swarm.spec import OWNER_LABEL
from metalswarm.swarm.tasks.listing import read_candidates, read_tasks, service_of
from metalswarm.swarm.tasks.placement import NodeCandidate, Service, Task, fits
from metalswarm.swarm.tasks.service_state import FAILED_JOB_LABEL, Phase, examine_service

_Spec = Mapping[str, Any]
# Label of a retired job with the total that its file asks for.
_TOTAL_LABEL = "metalswarm.retired"


def retire_before_update(api: DockerApi, node: str, spec: _Spec) -> None:
    """Retire the jobs that have run on a node, and that will not fit its new spec."""
    labels, role = spec.get("Labels") or {}, spec["Role"]
    _retire(api, node, lambda job, candidate: not fits(job, replace(candidate, labels=labels, role=role)))


def retire_before_removal(api: DockerApi, node: str) -> None:
    """Retire all jobs that have run on a node."""
    _retire(api, node, lambda job, candidate: True)


def stop_job(api: DockerApi, entry: _Spec) -> None:
    """End the tasks of a job for good. A global job cannot be retired, so it is removed until its next deployment."""
    if completions_of(entry["Spec"]):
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


def _set_retired(api: DockerApi, entry: _Spec, *, has_failed: bool) -> None:
    spec = as_deployed(entry["Spec"])
    labels = {**spec["Labels"], _TOTAL_LABEL: str(completions_of(spec))}
    if has_failed:
        labels[FAILED_JOB_LABEL] = "true"
    try:
        api.service_update(entry["ID"], int(entry["Version"]["Index"]), _with_total(spec, 0, labels))
    except EngineRefused as error:
        if error.status != 404 and not error.is_outdated:  # else it was removed, deployed or retired meanwhile
            raise


def _with_total(spec: _Spec, total: int, labels: Mapping[str, str]) -> _Spec:
    if "Replicated" in spec["Mode"]:
        return scaled({**spec, "Labels": labels}, total)
    mode = {"ReplicatedJob": {**spec["Mode"]["ReplicatedJob"], "TotalCompletions": total}}
    return {**spec, "Labels": labels, "Mode": mode}
