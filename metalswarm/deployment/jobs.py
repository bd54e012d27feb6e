"""The services that Docker gets for the jobs of a Compose file. See `Service.swarm_mode`. No I/O."""

from metalswarm.compose.syntax.service import declared_service
from metalswarm.model.entries import Entry
from metalswarm.model.labels import JOB_LABEL

# Swarm takes the end of a new task for a failed update, also if that task has succeeded.
_UPDATE = {"parallelism": 0, "order": "stop-first", "failure_action": "continue", "monitor": "1s"}


def with_jobs_as_services(document: Entry) -> Entry:
    return {**document, "services": {name: _as_service(service) for name, service in document["services"].items()}}


def _as_service(service: Entry) -> Entry:
    if not (job := declared_service("", service)).is_job:
        return service
    deploy, mode = service["deploy"], "global" if job.is_per_node else "replicated"
    policy = dict(deploy.get("restart_policy") or {})
    if policy.get("condition") != "none":
        policy["condition"] = "on-failure"
    deploy = {**deploy, "mode": mode, "restart_policy": policy, "update_config": {**_UPDATE}}
    deploy.pop("rollback_config", None)
    if mode == "replicated":
        deploy.setdefault("replicas", 1)
    return {**service, "labels": {**(service.get("labels") or {}), JOB_LABEL: "true"}, "deploy": deploy}
