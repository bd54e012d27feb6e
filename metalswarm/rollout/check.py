"""Health check of a changed host: it starts a container, and the services that depend on it run again."""

from collections.abc import Collection

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.docker.probe import start_container
from metalswarm.errors import ClusterError
from metalswarm.model.service_state import Phase, examine_service
from metalswarm.model.task import tasks_by_service
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.tasks.placement import MONITOR_SECONDS
from metalswarm.swarm.tasks.returning import Missing, find_missing
from metalswarm.swarm.tasks.task_errors import TaskErrors
from metalswarm.wait import Pending, wait_until

# Time for a plugin or a log server that starts together with the engine.
_RETRY_SECONDS = 10.0
# Time for Swarm to notice a node that is back, and to start tasks after its default delay.
_RESTART_SECONDS = 30.0


class Unhealthy(ClusterError):
    """A changed host starts no container, or does not run its services again."""


def _advice(host: str) -> str:
    return (
        "revert or correct the edit in the stack file. If no edit is the cause, repair the host; "
        f"or set `hosts.{host}.hold: unhealthy` in the stack file, which lets the other hosts get the change"
    )


def await_container(ctx: Context, ssh: Ssh) -> None:
    """Wait until a test container has run on the host.

    :raises Unhealthy: with Docker's error.
    """
    host = ssh.access.host

    def probe() -> bool | Pending:
        error = start_container(ssh, timeout=ctx.fleet.deadlines.engine)
        return Pending(error) if error else True

    wait_until(
        "a test container starts",
        probe,
        deadline=ctx.run.deadline(_RETRY_SECONDS),
        fail=lambda _, seen: Unhealthy("cannot start a container after the change", seen=seen, next_step=_advice(host)),
        interval=2,
        soon=False,
        host=host,
    )


def await_restarts(ctx: Context, manager: DockerApi, node: str, *, host: str) -> None:
    """Give the services time to start on a node whose engine was down.

    It is unknown which of them worked before, so one that does not run is no error.
    """

    def probe() -> bool | Pending:
        nodes = manager.nodes()
        own = next((one for one in nodes if one.id == node), None)
        if own is None:
            return False  # it was removed, and joins again in a later step
        if not own.open:
            return Pending("its node is not ready", last=False)
        services = [service for service in manager.services() if not service.is_job and service.fits(own)]
        tasks = tasks_by_service(manager.service_tasks(service.id for service in services))
        states = {service.name: examine_service(service, tasks.get(service.id, ()), nodes) for service in services}
        starting = [f"{name}: {one}" for name, one in states.items() if one.phase in (Phase.STARTS, Phase.WAITS)]
        return Pending("; ".join(starting), last=False) if starting else True

    wait_until("its services are running", probe, deadline=ctx.run.deadline(_RESTART_SECONDS), host=host)


def may_collect_logs(manager: DockerApi, services: Collection[str]) -> bool:
    """Return True if one of the services has its own logging driver, as the log server of a host must.

    :param services: IDs.
    """
    return any(service.has_log_driver for service in manager.services() if service.id in services)


def await_tasks(
    ctx: Context, manager: DockerApi, node: str, services: Collection[str], *, ended: Collection[str], host: str
) -> None:
    """Wait until the services run again, and their tasks on the node keep running for Swarm's monitoring time.

    :param services: IDs. Removed services are ignored.
    :param ended: see :func:`find_missing`.
    :raises Unhealthy: with the error of each service.
    """
    errors, health = TaskErrors(ctx), TaskHealth(ctx)
    since: dict[str, float] = {}
    missing: list[Missing] = []

    def failure(seen: str) -> Unhealthy:
        is_slow = missing and not any(one.cause for one in missing)
        longer = ". If a service only needs more time to start, raise `deadlines.swarm` there" if is_slow else ""
        force = f". To accept this, set `hosts.{host}.on_stuck: force` in the stack file"
        return Unhealthy(
            "does not run its services again after the change",
            host=host,
            # A container that crashes may be running at the deadline.
            seen="; ".join(map(str, missing)) or seen,
            next_step=_advice(host) + longer + force,
        )

    def probe() -> bool | Pending:
        nonlocal missing
        awaited = {service.id: service for service in manager.services() if service.id in services}
        nodes = manager.nodes()
        own = next((one for one in nodes if one.id == node), None)
        if own is None:
            return Pending("the managers do not list its node")
        tasks = errors.explain(tasks_by_service(health.supervise(manager, manager.service_tasks(awaited))), nodes)
        found = [find_missing(service, tasks.get(id_, ()), own, ended=ended) for id_, service in awaited.items()]
        if any(found):
            missing = [one for one in found if one]
            # The other containers of a host do not start before its log server.
            if any(one.is_final for one in missing) and not may_collect_logs(manager, services):
                raise failure("")
            return Pending("; ".join(map(str, missing)))
        now = ctx.run.clock()
        running = [task for each in tasks.values() for task in each if task.node == node and task.state == "running"]
        ages = [now - since.setdefault(task.id, now) for task in running]
        return all(age >= MONITOR_SECONDS for age in ages) or Pending("all tasks run; monitoring them")

    wait_until(
        "its services are running",
        probe,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm),
        fail=lambda _, seen: failure(seen),
        interval=0.5,
        host=host,
    )
