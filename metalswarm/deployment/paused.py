"""The guard for an update that Swarm has paused. Any deployment ends the pause, and Swarm then stops the next old task.

The state cannot tell which version a killed update has deployed. So each service has a label with its version.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.digest import digest_with
from metalswarm.context import Context
from metalswarm.deployment.images import has_hand_image
from metalswarm.deployment.manager import services_named
from metalswarm.deployment.objects import with_labels
from metalswarm.deployment.verify import await_at_most
from metalswarm.model.entries import Entry
from metalswarm.model.labels import IMAGE_LABEL, VERSION_LABEL
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState, examine_service, spared_tasks
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.services import diagnose
from metalswarm.wait import Pending

# A change of these keys of `deploy` starts the same tasks.
_OUTSIDE_TASKS = ("labels", "replicas", "update_config", "rollback_config")
# Another service of the stack may have been the cause. Swarm keeps restarting the new task, which then recovers.
_RECOVERY_SECONDS, _PROOF_SECONDS = 45.0, 15.0


def with_versions(stack: Deployment, seed: bytes) -> Deployment:
    """Label each service with a digest of everything that its tasks get. A label restarts no task."""
    document, services = stack.document, {}
    for name, service in document["services"].items():
        deploy = service.get("deploy") or {}
        contents = [
            ((document.get(kind) or {}).get(used["source"]) or {}).get("name")
            for kind in ("secrets", "configs")
            for used in service.get(kind) or ()
        ]
        task = {**service, "deploy": {key: value for key, value in deploy.items() if key not in _OUTSIDE_TASKS}}
        version = digest_with(seed, ["metalswarm/version", task, contents])[:16]
        services[name] = {**service, "deploy": with_labels(deploy, {VERSION_LABEL: version})}
    return replace(stack, document={**document, "services": services})


def version_of(wanted: Entry) -> str:
    return str(wanted["deploy"]["labels"][VERSION_LABEL])


def has_version(service: Service, wanted: Entry) -> bool:
    """Return True if a service has the version of its file. Of a service without the label, only the image is known."""
    labels = service.labels
    if has_hand_image(service):
        return False
    if VERSION_LABEL not in labels:
        return bool(labels.get(IMAGE_LABEL) == wanted["image"])
    return bool(labels[VERSION_LABEL] == version_of(wanted))


def find_paused(managers: Managers, wanted: Mapping[str, Entry]) -> set[str]:
    """Return the services whose update to the wanted version is paused, while old tasks still work."""
    with managers() as api:
        stopped = (service for service in services_named(api, wanted) if service.update_state == "paused")
        if not (paused := [service for service in stopped if has_version(service, wanted[service.name])]):
            return set()
        swarm = api.snapshot(paused)
    return {service.name for service in paused if spared_tasks(service, swarm.tasks_of(service.name), swarm.nodes)}


def await_recovery(
    ctx: Context, cluster: str, managers: Managers, services: Collection[str]
) -> dict[str, ServiceState]:
    """Wait until the new tasks of paused services keep running. Return the services that must stay paused."""
    complete_since: dict[tuple[str, frozenset[str]], float] = {}
    failing = {*services}

    def probe() -> bool | Pending:
        now = ctx.run.clock()
        with managers() as api:
            swarm = api.snapshot(services_named(api, failing))
        failing.intersection_update(swarm.by_name)
        for service in swarm.services:
            own, resumed = swarm.tasks_of(service.name), replace(service, update_state="", update_started="")
            if examine_service(resumed, own, swarm.nodes).phase is Phase.RUNS:
                running = frozenset(task.id for task in own if task.is_serving)
                if now - complete_since.setdefault((service.name, running), now) >= _PROOF_SECONDS:
                    failing.discard(service.name)
        return (
            Pending.awaiting(f"{min(failing)} (its paused update resumes if its new task works)") if failing else True
        )

    await_at_most(ctx, "the new tasks of paused updates work", probe, _RECOVERY_SECONDS)
    problem = "its update stays paused, because the same version still fails and the old tasks work"
    return {name: replace(state, problem=problem) for name, state in diagnosed(ctx, cluster, managers, failing).items()}


def diagnosed(ctx: Context, cluster: str, managers: Managers, services: Collection[str]) -> dict[str, ServiceState]:
    """Return services that are known to fail, with the errors of their tasks."""
    if not services:
        return {}
    with managers() as api:
        states = {service.name: diagnose(ctx, cluster, api, service)[0] for service in services_named(api, services)}
    return {name: replace(state, phase=Phase.FAILS) for name, state in states.items()}
