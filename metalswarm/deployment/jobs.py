"""The services that Docker gets for the jobs of a Compose file. See :mod:`metalswarm.cluster.job`. No I/O."""

from dataclasses import replace

from metalswarm.cluster.job import JOB_LABEL
from metalswarm.compose.deployment import Deployment
from metalswarm.deployment.objects import Entry

# Swarm takes the end of a new task for a failed update, also if that task has succeeded.
_UPDATE = {"parallelism": 0, "order": "stop-first", "failure_action": "continue", "monitor": "1s"}


def with_jobs_as_services(stack: Deployment) -> Deployment:
    services = {name: _as_service(service) for name, service in stack.document["services"].items()}
    return replace(stack, document={**stack.document, "services": services})


def _as_service(service: Entry) -> Entry:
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
    return {**service, "labels": {**(service.get("labels") or {}), JOB_LABEL: "true"}, "deploy": deploy}
