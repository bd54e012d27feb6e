"""Which version of a service runs, according to its tasks."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from datetime import datetime

from metalswarm.advice import on_host
from metalswarm.cluster.scheduled_job import time_limit_of
from metalswarm.context import Context
from metalswarm.deployment.images import image_of, is_image
from metalswarm.deployment.objects import Entry, id_of, name_of, update_status
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.errors import Late
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.durations import (
    own_update_seconds,
)
from metalswarm.swarm.supervision.steady import read_clock
from metalswarm.swarm.tasks.listing import group_tasks, read_candidates
from metalswarm.swarm.tasks.service_state import STOPPED, Phase, ServiceState, examine_service
from metalswarm.wait import Pending, wait_until

REMOVED = "was removed during the update"
# Time in which Swarm begins an update, also if it elects a leader first.
_NOTICE_SECONDS = 30.0


def running_images(tasks: Sequence[Entry], entry: Entry) -> Counter[str]:
    """Count the tasks of a service that run and are meant to, by image."""
    return Counter(
        str(task["Spec"]["ContainerSpec"]["Image"])
        for task in tasks
        if task["ServiceID"] == id_of(entry) and task["Status"]["State"] == task["DesiredState"] == "running"
    )


def wrong_versions(ctx: Context, managers: Managers, images: Mapping[str, str]) -> dict[str, ServiceState]:
    """Return the services that are missing, or that have another image than their file.

    :param images: of the files, by service.
    """
    problems: dict[str, str] = {}

    def probe() -> bool | Pending:
        nonlocal problems
        with managers() as api:
            problems = _compare(api, images)
        return Pending("; ".join(f"{name}: {what}" for name, what in problems.items())) if problems else True

    try:
        wait_until(
            "the services run the images of their files",
            probe,
            deadline=ctx.run.deadline(_NOTICE_SECONDS),
            fail=lambda late, seen: Late(late, seen=seen, next_step="run `metalswarm status`, which names the cause"),
            passing=PASSING_ERRORS,
        )
    except Late:
        if not problems:  # no manager answered
            raise
    return {name: ServiceState(Phase.FAILS, problem) for name, problem in problems.items()}


def _compare(api: DockerApi, images: Mapping[str, str]) -> dict[str, str]:
    entries = {name_of(entry): entry for entry in api.services() if name_of(entry) in images}
    # Swarm does not update the task of a global service on a paused node.
    active = {node.id for node in read_candidates(api) if node.open}
    tasks = [task for task in api.service_tasks([*map(id_of, entries.values())]) if task.get("NodeID") in active]
    problems = dict.fromkeys(images.keys() - entries.keys(), REMOVED)
    for name, entry in entries.items():
        for image in (image_of(entry), *running_images(tasks, entry)):
            if not is_image(image, images[name]):
                problems[name] = f"has the image {image}, but its file says {images[name]}"
    return problems


def failed_updates(api: DockerApi, entries: Sequence[Entry]) -> set[str]:
    """Return those of the services whose last update was paused or rolled back. Only a deployment ends that state."""
    stopped = {id_of(entry): entry for entry in entries if _update_state(entry) in STOPPED}
    if not stopped:
        return set()
    tasks, nodes = group_tasks(api, [*stopped]), read_candidates(api)
    states = {name_of(entry): examine_service(entry, tasks.get(id_, ()), nodes) for id_, entry in stopped.items()}
    return {name for name, state in states.items() if state.phase is Phase.FAILS}


def await_rollbacks(ctx: Context, managers: Managers, services: Collection[str]) -> None:
    """Wait while Swarm rolls these services back, or may still do so. One that hangs does not hold up its repair."""
    if not services:
        return

    def undecided(api: DockerApi) -> list[Entry]:
        return [entry for entry in api.services() if name_of(entry) in services and _may_roll_back(entry)]

    def probe() -> bool | Pending:
        with managers() as api:
            names = sorted(map(name_of, undecided(api)))
        return Pending.awaiting(f"{', '.join(names)} (Swarm finishes or rolls back an update)") if names else True

    with managers() as api:
        durations = [own_update_seconds(entry, len(api.nodes())) for entry in undecided(api)]
    if not durations:
        return
    with suppress(Late):
        wait_until(
            "Swarm has finished or rolled back its updates",
            probe,
            deadline=ctx.run.deadline(max(durations) + _NOTICE_SECONDS),
            fail=Late.of,
            passing=PASSING_ERRORS,
        )


def await_running_job(ctx: Context, managers: Managers, job: Entry) -> None:
    """Wait for the tasks of a job that run now, until they are as old as its time limit or the deadline `job`."""

    def running(api: DockerApi) -> dict[str, datetime]:
        if api.service(id_of(job)) is None:
            return {}
        # A task on a dead node keeps its last state, but is no longer wanted.
        wanted = (task for task in api.service_tasks([id_of(job)]) if task["DesiredState"] in ("running", "complete"))
        return {
            task["ID"]: datetime.fromisoformat(task["CreatedAt"])
            for task in wanted
            if task["Status"]["State"] == "running"
        }

    with managers() as api:
        if not (starts := running(api)):
            return
        age = (read_clock(api) - max(starts.values())).total_seconds()
        stop = on_host(api.host, f"docker service rm {name_of(job)}")
        pending = Pending.awaiting(f"{name_of(job)} (its run of an earlier update; if it hangs, {stop} ends it)")

    def probe() -> bool | Pending:
        with managers() as api:
            return pending if starts.keys() & running(api).keys() else True

    limit = time_limit_of(job["Spec"]) or ctx.fleet.deadlines.job
    if age >= limit:
        return
    with suppress(Late):
        wait_until(
            f"the last run of job {name_of(job)} has ended",
            probe,
            deadline=ctx.run.deadline(limit - age),
            fail=Late.of,
            passing=PASSING_ERRORS,
        )


def _may_roll_back(entry: Entry) -> bool:
    action = (entry["Spec"].get("UpdateConfig") or {}).get("FailureAction")
    state = _update_state(entry)
    return state == "rollback_started" or (state == "updating" and action == "rollback")


def _update_state(entry: Entry) -> str:
    return update_status(entry).get("State", "")
