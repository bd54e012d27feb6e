"""Services that are meant to end. Compose leaves them alone afterwards, but Swarm does so only for a job."""

from collections.abc import Mapping
from typing import Any

from metalswarm.compose.services.databases import runs_database
from metalswarm.compose.services.routes import service_labels
from metalswarm.compose.services.schedules import AWAITED_JOB, is_scheduled
from metalswarm.compose.translating.translated import Service
from metalswarm.model.labels import DOMAIN, SCHEDULE_LABEL

RESTART_CONDITIONS = {"no": "none", "always": "any", "unless-stopped": "any"}

_COMPLETED = "service_completed_successfully"
_ATTEMPTS, _DELAY = 10, "10s"


def _restarts(read: Mapping[str, Any]) -> str:
    """Return the restart condition of a service in Swarm's words; empty if the file has none."""
    policy = (read.get("deploy") or {}).get("restart_policy") or {}
    written = str(policy.get("condition") or read.get("restart") or "").partition(":")[0]
    return RESTART_CONDITIONS.get(written, written)


def _may_end(service: Service) -> bool:
    """Return True if a service looks like a setup step. Workers look the same, so the user must decide."""
    if condition := _restarts(service.read):
        return condition != "any"
    is_exception = any(map(_restarts, service.stack.read["services"].values()))
    return is_exception or any(service.read.get(key) for key in ("command", "entrypoint", "depends_on"))


def find_job(service: Service) -> None:
    """Make a job of a service that is meant to end. Swarm would start it again and again."""
    read, others = service.read, service.stack.read["services"].values()
    awaited = {
        other["depends_on"][service.name]["condition"]
        for other in others
        if service.name in other.get("depends_on", ())
    }
    if is_scheduled(read):
        if _COMPLETED in awaited:
            service.refuse(f"deploy.labels.{SCHEDULE_LABEL}", *AWAITED_JOB)
        return
    serves = "service_healthy" in awaited or _takes_requests(read)
    ends = _COMPLETED in awaited or (not serves and not awaited and _looks_like_job(service))
    deploy = service.settings.get("deploy", {})
    if _COMPLETED in awaited and deploy.get("mode") in ("replicated", "global"):
        what = "makes Swarm start it again and again, and no service would wait for its end"
        service.refuse("deploy.mode", what, "replicated-job, or another `condition` in `depends_on`", deploy["mode"])
    if ends and "mode" not in deploy:
        _make_job(service, is_awaited=_COMPLETED in awaited)
        return
    if read.get("restart") == "no":
        service.ignore("restart")
    if not serves and "mode" not in deploy and _may_end(service):
        service.stack.may_end.append(service.name)


def _looks_like_job(service: Service) -> bool:
    """Judge by its restarts. A service without replicas is no job, but waits for a scheduler to scale it."""
    read = service.read
    return _restarts(read) == "none" and service.replicas > 0 and not runs_database(read)


def _make_job(service: Service, *, is_awaited: bool) -> None:
    if not (is_awaited or any(service.read.get(key) for key in ("command", "entrypoint", "depends_on", "build"))):
        what = "is missing, and `restart` does not tell whether the image's own command ends"
        service.refuse("deploy.mode", what, "replicated for a server, or replicated-job")
        return
    deploy = service.at("deploy")
    deploy["mode"], how = "replicated-job", "runs once per deployment"
    if "restart_policy" not in deploy and "restart" not in service.settings:
        # Only an awaited job starts after the services that it needs. For another job, they may not be ready.
        if service.read.get("depends_on") and not (is_awaited and _restarts(service.read) == "none"):
            deploy["restart_policy"] = {"condition": "on-failure", "delay": _DELAY, "max_attempts": _ATTEMPTS}
            how += f", with up to {_ATTEMPTS} retries"
        else:
            deploy["restart_policy"] = {"condition": "none"}
    if not is_awaited:
        service.note(f"{service.name} is a job that {how}. If it should keep running, set `deploy.mode: replicated`")


def _takes_requests(read: Mapping[str, Any]) -> bool:
    return DOMAIN in service_labels(read) or any(read.get(key) for key in ("ports", "expose", "healthcheck"))
