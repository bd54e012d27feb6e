"""Requests to the hosts about the containers of their tasks."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from typing import Any

from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import Cancelled, MetalError
from metalswarm.host.connection import connect
from metalswarm.parallel import in_parallel
from metalswarm.swarm.health.state import (
    Health,
    checked_endpoints,
    has_failed_last_check,
    health_of,
    lacks_endpoint,
    task_in,
)

_TIMEOUT_SECONDS = 10.0


class WorkingTasks(set[str]):
    """The IDs of the tasks that this run has seen working. Swarm itself ends such a task when it turns unhealthy."""


def read_health(ctx: Context, hosts: Mapping[str, str], *, is_strict: bool = False) -> dict[str, Health]:
    """Return the health of running tasks by ID. It is unknown on a host that is on hold or does not answer.

    :param hosts: the host of each task.
    :param is_strict: a container must also have passed its last health check.
    """

    def ask(host: str) -> dict[str, Health]:
        try:
            with open_engine(ctx, host) as api:
                return _read(api, {task for task, where in hosts.items() if where == host}, is_strict=is_strict)
        except Cancelled:
            raise
        except MetalError:
            return {}

    answers = in_parallel(ask, reachable_hosts(ctx, sorted({*hosts.values()})))
    health = {task: answers.get(host, {}).get(task, Health.UNKNOWN) for task, host in hosts.items()}
    ctx.shared(WorkingTasks).update(task for task in health if health[task] is Health.HEALTHY)
    return health


def _read(api: DockerApi, tasks: Collection[str], *, is_strict: bool) -> dict[str, Health]:
    @cache
    def inspect(network: str) -> Mapping[str, Any] | None:
        answer = api.request("GET", f"/networks/{network}", params={"verbose": "true"})
        return None if answer.is_error else answer.json()

    def judge(container: Mapping[str, Any]) -> Health:
        for network, endpoint in checked_endpoints(container).items():
            if (seen := inspect(network)) is None:
                return Health.UNKNOWN
            if lacks_endpoint(seen, endpoint):
                return Health.UNLISTED
        health = health_of(container)
        if is_strict and health is Health.HEALTHY:
            return _read_last_check(api, container["Id"])
        return health

    containers = {task_in(container): container for container in api.containers()}
    return {task: judge(containers[task]) if task in containers else Health.MISSING for task in tasks}


def _read_last_check(api: DockerApi, container: str) -> Health:
    answer = api.request("GET", f"/containers/{container}/json")
    if answer.is_error:
        return Health.UNKNOWN
    return Health.FAILING if has_failed_last_check(answer.json()) else Health.HEALTHY


def find_container(api: DockerApi, task: str) -> str:
    """Return the ID of a task's container; empty if it does not run."""
    return next((str(container["Id"]) for container in api.containers() if task_in(container) == task), "")


@contextmanager
def open_engine(ctx: Context, host: str, seconds: float = _TIMEOUT_SECONDS) -> Iterator[DockerApi]:
    """Open the API of a host's engine, without waiting for a host that is down."""
    ssh = connect(ctx, host, seconds, is_quiet=True)
    with DockerApi(ssh, timeout=seconds) as api:
        yield api
