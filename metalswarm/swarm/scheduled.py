"""Scheduled jobs as the workstation sees them. An update waits for a run that it would cut off."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import asdict, replace

from metalswarm.advice import on_host
from metalswarm.cluster.scheduled_job import RECORD_PREFIX, Job, jobs_in, schedule_of
from metalswarm.cluster.timer_records import ENDED, Entry, records_in, unix_time, write_request
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineSilent, EngineUnready
from metalswarm.errors import ClusterError
from metalswarm.swarm.services import any_manager
from metalswarm.swarm.steady import read_clock
from metalswarm.wait import Pending, wait_until

# Time for the caller's next step. The pause ends by itself, so a killed update leaves no job switched off.
_PAUSE_SECONDS = 20
# Time in which the timer records the result of a task.
_RECORD_SECONDS = 30


class _Late(ClusterError):
    """A run has outlasted the deadline."""


def read_jobs(api: DockerApi) -> list[Job]:
    if not any(schedule_of(service["Spec"]) for service in api.services()):
        return []
    return jobs_in(api.configs(), api.services(), api.all_tasks(), api.nodes())


def saved_output(api: DockerApi, service: Entry) -> str:
    """Return the last lines of a job's latest finished run; empty for other services."""
    if not schedule_of(service["Spec"]):
        return ""
    return jobs_in(api.configs(), [service], (), ())[0].record.output


def forget_removed_jobs(api: DockerApi, configs: Collection[Entry], services: Collection[Entry]) -> None:
    wanted = {f"{RECORD_PREFIX}{service['ID']}" for service in services if schedule_of(service["Spec"])}
    for name, config in records_in(configs).items():
        if name.startswith(RECORD_PREFIX) and name not in wanted:
            api.remove("configs", config["ID"])


def await_runs_of(ctx: Context, cluster: str, services: Collection[Entry]) -> None:
    """Wait until none of these services has a scheduled run, and hold their next runs back for a moment."""
    if ids := {service["ID"] for service in services if schedule_of(service["Spec"])}:
        _await_runs(ctx, cluster, lambda job: job.service["ID"] in ids)


def await_runs_on(ctx: Context, cluster: str, manager: DockerApi, node: str) -> None:
    """Do the same for the runs on a node that is about to be drained."""
    if read_jobs(manager):
        _await_runs(ctx, cluster, lambda job: job.task is None or job.task.get("NodeID", "") in ("", node))


def _await_runs(ctx: Context, cluster: str, is_concerned: Callable[[Job], bool]) -> None:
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
                return Pending(f"still running: {', '.join(running)}; {stop} ends a run")
        return Pending("; ".join(filter(None, refusals))) if any(refusals) else True

    deadline = ctx.run.deadline(ctx.fleet.deadlines.job)
    with suppress(_Late):
        wait_until(
            "the runs of scheduled jobs have ended",
            probe,
            deadline=deadline,
            fail=lambda late, seen: _Late(late, seen=seen),
            passing=(EngineSilent, EngineUnready),
        )
        return
    ctx.run.progress(f"{cluster}: warning: no longer waiting for {', '.join(sorted(awaited))} after {deadline}")


def _is_at_work(job: Job, now: int) -> bool:
    """Return True from the claim of a run until its result is recorded, unless it waits for a node."""
    if (task := job.task) is None:
        is_begun = job.replicas > 0 or job.record.phase == "running"
        return is_begun and now - max(job.record.started, unix_time(job.service["UpdatedAt"])) < _RECORD_SECONDS
    status = task["Status"]
    if status["State"] in ENDED or task["DesiredState"] == "shutdown":
        return now - unix_time(task["UpdatedAt"]) < _RECORD_SECONDS
    return not status.get("Err")


def _pause(api: DockerApi, job: Job, now: int) -> str:
    """Return the manager's refusal, as when the timer has claimed a run since the job was read."""
    if job.record.paused_until > now + _PAUSE_SECONDS - 5:
        return ""
    paused = replace(job.record, paused_until=now + _PAUSE_SECONDS)
    path, body = write_request(job.record_name, job.config, asdict(paused))
    answer = api.request("POST", path, json=body)
    return "" if answer.is_success else f"{job.name}: {answer.text.strip()}"
