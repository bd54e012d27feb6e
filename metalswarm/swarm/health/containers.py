"""Requests to the hosts about the containers of their tasks."""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import cache, partial
from typing import Any

from metalswarm.cluster.statement import has_check
from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import Cancelled, MetalError
from metalswarm.host.connection import connect
from metalswarm.model.endpoints import checked_endpoints, lacks_endpoint
from metalswarm.model.labels import SERVICE_LABEL
from metalswarm.model.replicas import Health
from metalswarm.parallel import in_parallel
from metalswarm.swarm.health.checkup import Checkup, Usage
from metalswarm.swarm.health.state import has_failed_last_check, health_of, task_in
from metalswarm.swarm.tasks.task_errors import masked_task_output, withheld_because

_Entry = Mapping[str, Any]
_Examine = Callable[[DockerApi, Checkup, _Entry], Checkup]

_TIMEOUT_SECONDS = 10.0


class WorkingTasks(set[str]):
    """The IDs of the tasks that this run has seen working. Swarm itself ends such a task when it turns unhealthy."""


def read_health(ctx: Context, hosts: Mapping[str, str]) -> dict[str, Health]:
    """Return the health of running tasks by ID. It is unknown on a host that is on hold or does not answer.

    :param hosts: the host of each task.
    """
    return {one.task: one.health for one in _ask_hosts(ctx, hosts, lambda _api, checkup, _container: checkup)}


def read_checkups(ctx: Context, hosts: Mapping[str, str]) -> list[Checkup]:
    """Also read the results of the health checks. A container is only healthy if it has passed the latest one."""

    def examine(api: DockerApi, checkup: Checkup, container: _Entry) -> Checkup:
        if not has_check(container):
            return checkup
        answer = api.request("GET", f"/containers/{container['Id']}/json")
        if answer.is_error:
            return replace(checkup, health=Health.UNKNOWN)
        inspected, mask = answer.json(), partial(masked_task_output, ctx, host=checkup.host)
        checkup = checkup.with_checks(inspected, mask, _cluster_option(ctx, checkup.host))
        if checkup.stated.cure and (reason := withheld_because(ctx, checkup.host)):  # its commands are Metalswarm's
            checkup = replace(checkup, stated=replace(checkup.stated, cure=reason))
        if checkup.health is Health.HEALTHY and has_failed_last_check(inspected):
            return replace(checkup, health=Health.FAILING)
        if checkup.health is not Health.STARTING or checkup.is_stating:
            return checkup
        stats = api.request("GET", f"/containers/{container['Id']}/stats", params={"stream": "0", "one-shot": "1"})
        return checkup if stats.is_error else replace(checkup, usage=Usage.of(stats.json(), ctx.run.clock()))

    return _ask_hosts(ctx, hosts, examine)


def _cluster_option(ctx: Context, host: str) -> tuple[str, ...]:
    member, clusters = ctx.fleet.hosts.get(host), ctx.fleet.clusters
    return ("--cluster", clusters[member.cluster].name) if member and member.cluster and len(clusters) > 1 else ()


def _ask_hosts(ctx: Context, hosts: Mapping[str, str], examine: _Examine) -> list[Checkup]:
    def ask(host: str) -> dict[str, Checkup]:
        try:
            with open_engine(ctx, host) as api:
                return _read(api, host, {task for task, where in hosts.items() if where == host}, examine)
        except Cancelled:
            raise
        except MetalError:
            return {}

    answers = in_parallel(ask, reachable_hosts(ctx, sorted({*hosts.values()})))
    found = [answers.get(host, {}).get(task) or Checkup(task, "", host, Health.UNKNOWN) for task, host in hosts.items()]
    ctx.shared(WorkingTasks).update(one.task for one in found if one.health is Health.HEALTHY)
    return found


def _read(api: DockerApi, host: str, tasks: Collection[str], examine: _Examine) -> dict[str, Checkup]:
    @cache
    def inspect(network: str) -> _Entry | None:
        answer = api.request("GET", f"/networks/{network}", params={"verbose": "true"})
        return None if answer.is_error else answer.json()

    def judge(container: _Entry) -> Health:
        for network, endpoint in checked_endpoints(container).items():
            if (seen := inspect(network)) is None:
                return Health.UNKNOWN
            if lacks_endpoint(seen, endpoint):
                return Health.UNLISTED
        return health_of(container)

    found = {task: Checkup(task, "", host, Health.MISSING) for task in tasks}
    for container in api.containers():
        if (task := task_in(container)) in found:
            service = container["Labels"].get(SERVICE_LABEL, "")
            found[task] = examine(api, Checkup(task, service, host, judge(container)), container)
    return found


def find_container(api: DockerApi, task: str) -> str:
    """Return the ID of a task's container; empty if it does not run."""
    return next((str(container["Id"]) for container in api.containers() if task_in(container) == task), "")


@contextmanager
def open_engine(ctx: Context, host: str, seconds: float = _TIMEOUT_SECONDS) -> Iterator[DockerApi]:
    """Open the API of a host's engine, without waiting for a host that is down."""
    ssh = connect(ctx, host, seconds, is_quiet=True)
    with DockerApi(ssh, timeout=seconds) as api:
        yield api
