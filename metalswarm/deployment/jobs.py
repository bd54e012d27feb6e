"""The services that Docker gets for the jobs of a Compose file. See :mod:`metalswarm.cluster.job`. No I/O."""

from collections.abc import Sequence
from dataclasses import replace

from metalswarm.cluster.job import JOB_LABEL, mode_of
from metalswarm.compose.deployment import Deployment
from metalswarm.deployment.objects import Entry, name_of

# Swarm takes the end of a new task for a failed update, also if that task has succeeded.
_UPDATE = {"parallelism": 0, "order": "stop-first", "failure_action": "continue", "monitor": "1s"}


def with_new_runs(stack: Deployment, existing: Sequence[Entry]) -> Deployment:
    """Return the stack whose deployment runs each job once, however often Docker gets it.

    :param existing: its services, as the API lists them.
    """
    # The version of a service grows with each change, also with a rollback.
    versions = {name_of(entry): entry["Version"]["Index"] for entry in existing}
    services = {
        name: _as_run(service, versions.get(f"{stack.name}_{name}", 1))
        for name, service in stack.document["services"].items()
    }
    return replace(stack, document={**stack.document, "services": services})


def _as_run(service: Entry, number: int) -> Entry:
    deploy = service.get("deploy") or {}
    mode, is_job, _ = str(deploy.get("mode")).partition("-job")
    if not is_job:
        return service
    policy = dict(deploy.get("restart_policy") or {})
    if policy.get("condition") != "none":
        policy["condition"] = "on-failure"
    deploy = {**deploy, "mode": mode, "restart_policy": policy, "update_config": _UPDATE}
    deploy.pop("rollback_config", None)
    if mode == "replicated":
        deploy.setdefault("replicas", 1)
    return {**service, "labels": {**(service.get("labels") or {}), JOB_LABEL: str(number)}, "deploy": deploy}


def idle_successor(spec: Entry) -> Entry:
    """Return a job of ours without tasks, for one in Swarm's job mode. It keeps the digest of the image."""
    template = spec["TaskTemplate"]
    container = template["ContainerSpec"]
    labels = {**(container.get("Labels") or {}), JOB_LABEL: "0"}
    nowhere = {**(template.get("Placement") or {}), "Constraints": ["node.id == none"]}
    template = {**template, "ContainerSpec": {**container, "Labels": labels}}
    if mode_of(spec) == "GlobalJob":
        return {**spec, "Mode": {"Global": {}}, "TaskTemplate": {**template, "Placement": nowhere}}
    return {**spec, "Mode": {"Replicated": {"Replicas": 0}}, "TaskTemplate": template}
