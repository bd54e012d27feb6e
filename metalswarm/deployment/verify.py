"""Which version of a service runs, according to its tasks."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.deployment.images import is_image
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.errors import Late
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState, examine_service
from metalswarm.model.task import Task
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.durations import own_update_seconds
from metalswarm.swarm.supervision.steady import read_clock
from metalswarm.wait import Pending, wait_until

REMOVED = "was removed during the update"
# Time in which Swarm begins an update, also if it elects a leader first.
_NOTICE_SECONDS = 30.0


def running_images(tasks: Iterable[Task]) -> Counter[str]:
    """Count the tasks that run and are meant to, by image."""
    return Counter(task.image for task in tasks if task.is_serving)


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
    swarm = api.snapshot([service for service in api.services() if service.name in images])
    # Swarm does not update the task of a global service on a paused node.
    active = {node.id for node in swarm.nodes if node.open}
    problems = dict.fromkeys(images.keys() - swarm.by_name.keys(), REMOVED)
    for name, service in swarm.by_name.items():
        for image in (service.image, *running_images(task for task in swarm.tasks_of(name) if task.node in active)):
            if not is_image(image, images[name]):
                problems[name] = f"has the image {image}, but its file says {images[name]}"
    return problems


def failed_updates(api: DockerApi, services: Sequence[Service]) -> set[str]:
    """Return those of the services whose last update was paused or rolled back. Only a deployment ends that state."""
    if not (stopped := [service for service in services if service.has_failed_update]):
        return set()
    swarm = api.snapshot(stopped)
    states = {service.name: examine_service(service, swarm.tasks_of(service.name), swarm.nodes) for service in stopped}
    return {name for name, state in states.items() if state.phase is Phase.FAILS}


def await_rollbacks(ctx: Context, managers: Managers, services: Collection[str]) -> None:
    """Wait while Swarm rolls these services back, or may still do so. One that hangs does not hold up its repair."""
    if not services:
        return

    def undecided(api: DockerApi) -> list[Service]:
        return [service for service in api.services() if service.name in services and _may_roll_back(service)]

    def probe() -> bool | Pending:
        with managers() as api:
            names = sorted(service.name for service in undecided(api))
        return Pending.awaiting(f"{', '.join(names)} (Swarm finishes or rolls back an update)") if names else True

    with managers() as api:
        durations = [own_update_seconds(service, len(api.nodes())) for service in undecided(api)]
    if durations:
        await_at_most(ctx, "Swarm has finished or rolled back its updates", probe, max(durations) + _NOTICE_SECONDS)


def await_running_job(ctx: Context, managers: Managers, job: Service) -> None:
    """Wait for the tasks of a job that run now, until they are as old as its time limit or the deadline `job`."""

    def running(api: DockerApi) -> dict[str, float]:
        if api.service(job.id) is None:
            return {}
        # A task on a dead node keeps its last state, but is no longer wanted.
        wanted = (task for task in api.service_tasks([job.id]) if task.wanted in ("running", "complete"))
        return {task.id: task.created_at for task in wanted if task.state == "running"}

    with managers() as api:
        if not (starts := running(api)):
            return
        age = read_clock(api).timestamp() - max(starts.values())
        stop = on_host(api.host, f"docker service rm {job.name}")
        pending = Pending.awaiting(f"{job.name} (its run of an earlier update; if it hangs, {stop} ends it)")

    def probe() -> bool | Pending:
        with managers() as api:
            return pending if starts.keys() & running(api).keys() else True

    limit = job.time_limit or ctx.fleet.deadlines.job
    if age < limit:
        await_at_most(ctx, f"the last run of job {job.name} has ended", probe, limit - age)


def await_at_most(ctx: Context, what: str, probe: Callable[[], bool | Pending], seconds: float) -> None:
    """Repeat a probe that calls a manager, and go on without an error when the time is over."""
    with suppress(Late):
        wait_until(what, probe, deadline=ctx.run.deadline(seconds), fail=Late.of, passing=PASSING_ERRORS)


def _may_roll_back(service: Service) -> bool:
    return service.update_state == "rollback_started" or (service.update_state == "updating" and service.rolls_back)
