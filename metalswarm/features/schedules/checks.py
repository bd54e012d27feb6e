"""The rules for a service with a schedule or a time limit. No I/O."""

from collections.abc import Iterator

from metalswarm.cluster.cron import Cron
from metalswarm.compose.checked import CheckedCluster, CheckedService
from metalswarm.compose.remarks import stack_note
from metalswarm.compose.services.schedules import AWAITED_JOB, is_scheduled
from metalswarm.model.finding import Finding
from metalswarm.model.labels import SCHEDULE_LABEL, TIMEOUT_LABEL
from metalswarm.model.service import seconds_in

_PATH = ("deploy", "labels", SCHEDULE_LABEL)
_FORMS = 'a cron expression like "0 3 * * *", "@hourly" or "CRON_TZ=Europe/Berlin 30 6 * * mon-fri"'


def check_services(checked: CheckedCluster) -> Iterator[Finding]:
    for service in checked.services:
        _check_time_limit(service)
        if is_scheduled(service.settings):
            _check_job(service)
            if (service.deploy.get("restart_policy") or {}).get("max_attempts"):
                text = f"{service.name} has a schedule, so a failed run is not retried"
                yield stack_note("schedule-without-retries", service.stack.name, text)
        elif SCHEDULE_LABEL in (service.settings.get("labels") or {}):
            service.refuse(_PATH[1:], "is a label of the container", "the same label under `deploy.labels`")


def _check_time_limit(service: CheckedService) -> None:
    path, limit = ("deploy", "labels", TIMEOUT_LABEL), (service.deploy.get("labels") or {}).get(TIMEOUT_LABEL)
    if TIMEOUT_LABEL in (service.settings.get("labels") or {}):
        service.refuse(path[1:], "is a label of the container", "the same label under `deploy.labels`")
    if limit is None:
        return
    if not (service.declared.is_job or is_scheduled(service.settings)):
        service.refuse(path, "limits only jobs", f"the label in a job, or beside {SCHEDULE_LABEL}")
    elif not seconds_in(str(limit)):
        service.refuse(path, "is no duration", 'a time like "90s", "10m" or "1h30m"', value=limit)


def _check_job(service: CheckedService) -> None:
    schedule = str(service.deploy["labels"][SCHEDULE_LABEL])
    try:
        Cron.parse(schedule)
    except ValueError as error:
        service.refuse(_PATH, str(error), _FORMS, value=schedule)
    one_task = "does not fit a scheduled job, which has one task"
    if service.mode.startswith("global"):
        service.refuse(("deploy", "mode"), one_task, "replicated or replicated-job", value=service.mode)
    if int(service.deploy.get("replicas", 1)) > 1:
        service.refuse(("deploy", "replicas"), one_task, "1", value=service.deploy["replicas"])
    if int(service.deploy.get("replicas", 1)) == 0:
        allowed = f"1, or 0 without the label {SCHEDULE_LABEL}"
        service.refuse(("deploy", "replicas"), "does not switch a schedule off", allowed, value=0)
    if service.name in service.stack.source.awaited:
        service.refuse(_PATH, *AWAITED_JOB)
