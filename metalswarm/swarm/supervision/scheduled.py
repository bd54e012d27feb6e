"""Jobs, chiefly scheduled ones, as the workstation sees them. An update waits for a run that it would cut off."""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, replace

from metalswarm.advice import on_host
from metalswarm.cluster.scheduled_job import RECORD_PREFIX, Job, scheduled_jobs
from metalswarm.cluster.timer_records import records_in, write_request
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.errors import Late, MetalError
from metalswarm.model.entries import Entry, unix_time
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import ALIVE
from metalswarm.swarm.managers import any_manager
from metalswarm.swarm.supervision.durations import (
    job_seconds,
)
from metalswarm.swarm.supervision.steady import read_clock
from metalswarm.wait import Pending, wait_until

# Time for the caller's next step. The pause ends by itself, so a killed update leaves no job switched off.
_PAUSE_SECONDS = 20
# `docker stack deploy` may take 300 s, after the removal of services.
_DEPLOYMENT_SECONDS = 420
# Time in which the timer records the result of a task.
_RECORD_SECONDS = 30


def read_jobs(api: DockerApi) -> list[Job]:
    if not any(service.schedule for service in api.services()):
        return []
    return scheduled_jobs(api.configs(), api.snapshot())


def saved_output(api: DockerApi, service: Service) -> str:
    """Return the last lines of a job's latest finished run; empty for other services."""
    if not service.schedule:
        return ""
    return scheduled_jobs(api.configs(), Snapshot([service]))[0].record.output


def forget_removed_jobs(api: DockerApi, configs: Collection[Entry], services: Collection[Service]) -> None:
    wanted = {f"{RECORD_PREFIX}{service.id}" for service in services if service.schedule}
    for name, config in records_in(configs).items():
        if name.startswith(RECORD_PREFIX) and name not in wanted:
            api.remove("configs", config["ID"])


def await_runs_of(ctx: Context, cluster: str, services: Collection[Service]) -> bool:
    """Wait until none of these services has a scheduled run, and hold their next runs back for a moment.

    :returns: False if a run has outlasted the deadline.
    """
    ids = _scheduled(services)
    return not ids or _await_runs(ctx, cluster, lambda job: job.service.id in ids)


def await_runs_on(ctx: Context, cluster: str, manager: DockerApi, node: str) -> None:
    """Do the same for the runs on a node that is about to be drained, and for its other jobs."""
    _await_jobs_on(ctx, cluster, manager, node)
    if read_jobs(manager):
        _await_runs(ctx, cluster, lambda job: job.task is None or job.task.node in ("", node))


def _await_jobs_on(ctx: Context, cluster: str, manager: DockerApi, node: str) -> None:
    """Wait for migrations that an earlier update has left running, and for the commands of `metalswarm run`."""
    managers = any_manager(ctx, cluster)

    def running(api: DockerApi) -> list[Service]:
        tasks = (task for task in api.tasks(node) if task.run and task.wanted == "running")
        busy = {task.service for task in tasks if task.state in ALIVE}
        return [service for service in api.services() if service.id in busy] if busy else []

    def probe() -> bool | Pending:
        with managers() as api:
            for job in running(api):
                stop = on_host(api.host, f"docker service rm {job.name}")
                return Pending.awaiting(f"job {job.name} (a drain would stop it; {stop} ends it)")
        return True

    if jobs := running(manager):
        wait_until(
            "the jobs on the node have ended",
            probe,
            deadline=ctx.run.deadline(job_seconds(ctx, jobs)),
            next_step="run `pulumi up` again when the job has ended",
            passing=PASSING_ERRORS,
        )


@contextmanager
def holding_runs(ctx: Context, cluster: str, services: Collection[Service]) -> Iterator[bool]:
    """Start no scheduled run of these services during their deployment. Yield False if one has begun already."""
    if not (ids := _scheduled(services)):
        yield True
        return
    managers = any_manager(ctx, cluster)

    def pause_all(seconds: int) -> bool:
        with managers() as api:
            jobs = [job for job in read_jobs(api) if job.service.id in ids]
            now = int(read_clock(api).timestamp())
            refusals = [_write_pause(api, job, now + seconds) for job in jobs]
        return not any(refusals) and not any(_is_at_work(job, now) for job in jobs)

    try:
        yield pause_all(_DEPLOYMENT_SECONDS)
    finally:
        with suppress(MetalError):  # the pause also ends by itself
            pause_all(0)


def _scheduled(services: Collection[Service]) -> set[str]:
    return {service.id for service in services if service.schedule}


def _await_runs(ctx: Context, cluster: str, is_concerned: Callable[[Job], bool]) -> bool:
    managers, awaited = any_manager(ctx, cluster), set[str]()

    def probe() -> bool | Pending:
        with managers() as api:
            jobs, now = [*filter(is_concerned, read_jobs(api))], int(read_clock(api).timestamp())
            running = sorted(job.name for job in jobs if _is_at_work(job, now))
            awaited.update(running)
            # Other jobs keep their schedules while a long one is awaited.
            refusals = [_pause(api, job, now) for job in jobs if job.name in awaited or not running]
            if running:
                stop = on_host(api.host, f"docker service scale --detach {running[0]}=0")
                return Pending.awaiting(f"a scheduled run (still running: {', '.join(running)}; {stop} ends it)")
        return Pending("; ".join(filter(None, refusals))) if any(refusals) else True

    with managers() as api:
        deadline = ctx.run.deadline(job_seconds(ctx, [job.service for job in read_jobs(api) if is_concerned(job)]))
    with suppress(Late):
        return wait_until(
            "the runs of scheduled jobs have ended",
            probe,
            deadline=deadline,
            fail=Late.of,
            passing=PASSING_ERRORS,
        )
    ctx.run.progress(f"{cluster}: warning: no longer waiting for {', '.join(sorted(awaited))} after {deadline}")
    return False


def _is_at_work(job: Job, now: int) -> bool:
    """Return True from the claim of a run until its result is recorded, unless it waits for a node."""
    if (task := job.task) is None:
        is_begun = job.replicas > 0 or job.record.phase == "running"
        return is_begun and now - max(job.record.started, unix_time(job.service.updated)) < _RECORD_SECONDS
    if task.has_ended or task.wanted == "shutdown":
        return now - unix_time(task.updated) < _RECORD_SECONDS
    return not task.message


def _pause(api: DockerApi, job: Job, now: int) -> str:
    return "" if job.record.paused_until > now + _PAUSE_SECONDS - 5 else _write_pause(api, job, now + _PAUSE_SECONDS)


def _write_pause(api: DockerApi, job: Job, until: int) -> str:
    """Return the manager's refusal, as when the timer has claimed a run since the job was read."""
    paused = replace(job.record, paused_until=until)
    path, body = write_request(job.record_name, job.config, asdict(paused))
    answer = api.request("POST", path, json=body)
    return "" if answer.is_success else f"{job.name}: {answer.text.strip()}"
