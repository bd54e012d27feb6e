"""The guard for an update that Swarm has paused. Any deployment ends the pause, and Swarm then stops the next old task.

The state cannot tell which version a killed update has deployed. So each service has a label with its version.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.digest import digest_with
from metalswarm.context import Context
from metalswarm.deployment.drift import VERSION_LABEL
from metalswarm.deployment.images import IMAGE_LABEL, has_hand_image
from metalswarm.deployment.objects import Entry, id_of, labels_of, name_of, with_labels
from metalswarm.docker.api import PASSING_ERRORS
from metalswarm.errors import ClusterError
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.services import diagnose
from metalswarm.swarm.tasks.listing import group_tasks, read_candidates
from metalswarm.swarm.tasks.service_state import Phase, ServiceState, examine_service, spared_tasks
from metalswarm.wait import Pending, wait_until

# A change of these keys of `deploy` starts the same tasks.
_OUTSIDE_TASKS = ("labels", "replicas", "update_config", "rollback_config")
# Another service of the stack may have been the cause. Swarm keeps restarting the new task, which then recovers.
_RECOVERY_SECONDS, _PROOF_SECONDS = 45.0, 15.0


class _StillFailing(ClusterError):
    """A new task has not run for long enough."""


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


def has_version(entry: Entry, wanted: Entry) -> bool:
    """Return True if a service has the version of its file. Of a service without the label, only the image is known."""
    labels = labels_of(entry)
    if has_hand_image(entry):
        return False
    if VERSION_LABEL not in labels:
        return bool(labels.get(IMAGE_LABEL) == wanted["image"])
    return bool(labels[VERSION_LABEL] == version_of(wanted))


def find_paused(managers: Managers, wanted: Mapping[str, Entry]) -> set[str]:
    """Return the services whose update to the wanted version is paused, while old tasks still work."""
    with managers() as api:
        entries = [
            entry
            for entry in api.services()
            if name_of(entry) in wanted and (entry.get("UpdateStatus") or {}).get("State") == "paused"
        ]
        entries = [entry for entry in entries if has_version(entry, wanted[name_of(entry)])]
        if not entries:
            return set()
        tasks, nodes = group_tasks(api, [*map(id_of, entries)]), read_candidates(api)
    return {name_of(entry) for entry in entries if spared_tasks(entry, tasks.get(id_of(entry), ()), nodes)}


def await_recovery(
    ctx: Context, cluster: str, managers: Managers, services: Collection[str]
) -> dict[str, ServiceState]:
    """Wait until the new tasks of paused services keep running. Return the services that must stay paused."""
    complete_since: dict[tuple[str, frozenset[str]], float] = {}
    failing = {*services}

    def probe() -> bool | Pending:
        now = ctx.run.clock()
        with managers() as api:
            entries = [entry for entry in api.services() if name_of(entry) in failing]
            tasks, nodes = group_tasks(api, [*map(id_of, entries)]) if entries else {}, read_candidates(api)
        failing.intersection_update(map(name_of, entries))
        for entry in entries:
            own = tasks.get(id_of(entry), ())
            if examine_service({**entry, "UpdateStatus": {}}, own, nodes).phase is Phase.RUNS:
                running = frozenset(task.id for task in own if task.state == task.wanted == "running")
                if now - complete_since.setdefault((name_of(entry), running), now) >= _PROOF_SECONDS:
                    failing.discard(name_of(entry))
        return (
            Pending.awaiting(f"{min(failing)} (its paused update resumes if its new task works)") if failing else True
        )

    with suppress(_StillFailing):
        wait_until(
            "the new tasks of paused updates work",
            probe,
            deadline=ctx.run.deadline(_RECOVERY_SECONDS),
            fail=lambda late, seen: _StillFailing(late, seen=seen),
            passing=PASSING_ERRORS,
        )
    problem = "its update stays paused, because the same version still fails and the old tasks work"
    return {name: replace(state, problem=problem) for name, state in diagnosed(ctx, cluster, managers, failing).items()}


def diagnosed(ctx: Context, cluster: str, managers: Managers, services: Collection[str]) -> dict[str, ServiceState]:
    """Return services that are known to fail, with the errors of their tasks."""
    if not services:
        return {}
    with managers() as api:
        entries = [entry for entry in api.services() if name_of(entry) in services]
        states = {name_of(entry): diagnose(ctx, cluster, api, entry)[0] for entry in entries}
    return {name: replace(state, phase=Phase.FAILS) for name, state in states.items()}
