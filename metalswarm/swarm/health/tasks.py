"""Tasks that Swarm calls running although they do not work, and their restart."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace

from metalswarm.advice import UP
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import Cancelled, MetalError
from metalswarm.model.facts import Symptom
from metalswarm.model.finding import Cure
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.swarm.health.containers import WorkingTasks, find_container, open_engine, read_health
from metalswarm.swarm.health.state import USABLE, restart_obstacle
from metalswarm.swarm.tasks.forced_update import replace_tasks

# Each further restart of one replica would need another election.
_MOST_RESTARTS = 2
_STOP_SECONDS = 30.0


@dataclass(frozen=True)
class Ailing:
    """A task that Swarm calls running, but whose container is starting or is missing from Swarm's DNS.

    :ivar is_last: no other replica of a service with a minimum works, so only a person may restart this one.
    """

    task: Task
    service: Service
    host: str
    health: Health
    is_last: bool = False

    @property
    def name(self) -> str:
        return self.service.name

    @property
    def needs_restart(self) -> bool:
        return self.health is Health.UNLISTED and not self.is_last

    @property
    def obstacle(self) -> str:
        return restart_obstacle(self.service)

    @property
    def cure(self) -> str:
        if self.is_last:
            return (
                f"find out why no other replica of {self.name} works. The one on {self.host} may have the only "
                'current data; see "Repair a replica" in the manual'
            )
        return f"{self.obstacle}, and {UP}" if self.obstacle else f"{UP}: it restarts that task of {self.name}"

    def __str__(self) -> str:
        return f"its task on {self.host} {self.health}"


def find_ailing(
    ctx: Context, manager: DockerApi, tasks: Iterable[Task], silent: set[str] | None = None
) -> list[Ailing]:
    """Ask the hosts about the tasks that are meant to run. Without an answer, Swarm's state counts.

    :param silent: hosts that are not asked. Those that do not answer now are added.
    """
    working, silent = ctx.shared(WorkingTasks), set() if silent is None else silent
    unseen = [task for task in tasks if task.is_serving and task.id not in working]
    if not unseen:
        return []
    hosts = {node.id: node.host for node in manager.nodes() if _may_answer(node, silent)}
    asked = {task.id: hosts[task.node] for task in unseen if task.node in hosts}
    answers = read_health(ctx, asked)
    silent.update(asked[task] for task, health in answers.items() if health is Health.UNKNOWN)
    suspects = [task for task in unseen if answers.get(task.id) in (Health.STARTING, Health.UNLISTED)]
    services = _read_serving(manager, suspects)
    usable = services.keys() - {task.id for task in unseen if answers.get(task.id) not in USABLE}

    def is_last(task: Task) -> bool:
        rivals = (other for other in usable if services[other].id == task.service and other != task.id)
        return bool(services[task.id].minimum) and not any(rivals)

    return [
        Ailing(task, services[task.id], asked[task.id], answers[task.id], is_last(task))
        for task in suspects
        if task.id in services
    ]


def _read_serving(manager: DockerApi, tasks: Collection[Task]) -> dict[str, Service]:
    """Return the service of each of these tasks and their siblings that is still meant to serve, by the task's ID.

    A task also leaves the DNS when it begins to stop, which may have happened since the caller has read it.
    """
    if not tasks:
        return {}
    ids = {task.service for task in tasks}
    own = (service for service in manager.services() if service.id in ids)
    services = {service.id: service for service in own if service.is_server}
    return {task.id: services[task.service] for task in manager.service_tasks(services) if task.is_serving}


def as_starting(tasks: Iterable[Task], ailing: Iterable[Ailing]) -> list[Task]:
    """Return the tasks, with the state `starting` for the ailing ones."""
    ids = {one.task.id for one in ailing}
    return [replace(task, state="starting") if task.id in ids else task for task in tasks]


def describe_unlisted(ailing: Iterable[Ailing]) -> dict[str, Symptom]:
    """Return the symptom of each service that has a task outside the DNS, by its name."""
    return {one.name: Symptom(str(one), cure=Cure(one.cure)) for one in ailing if one.health is Health.UNLISTED}


def _may_answer(node: Node, silent: Collection[str]) -> bool:
    return node.keeps_tasks and node.host not in silent


@dataclass
class TaskHealth:
    """Corrects Swarm's list of tasks during one wait, and restarts the tasks that are missing from its DNS.

    A container that is still starting is left alone until it is healthy, because it may be migrating or copying data.

    :ivar spared: names of the services that must not restart, because the preview has not named that.
    :ivar warn: gets a line for each of their tasks that is missing from the DNS.
    """

    ctx: Context
    spared: Collection[str] = ()
    warn: Callable[[str], None] = lambda _line: None
    _handled: set[str] = field(default_factory=set)
    _restarts: Counter[object] = field(default_factory=Counter)
    _silent: set[str] = field(default_factory=set)

    def look(self, manager: DockerApi, tasks: Sequence[Task]) -> list[Ailing]:
        """Return the tasks that do not work yet. Only warn of a task that needs a restart and must not get one."""
        waiting = []
        for ailing in find_ailing(self.ctx, manager, tasks, self._silent):
            if ailing.health is Health.UNLISTED and (ailing.name in self.spared or ailing.obstacle):
                self._report(ailing)
            else:
                waiting.append(ailing)
        return waiting

    def restart_unlisted(self, manager: DockerApi, waiting: Iterable[Ailing]) -> None:
        """Restart only one replica of a service with a minimum, because the next one may then be its last."""
        shortened = set()
        for ailing in waiting:
            if ailing.needs_restart and ailing.name not in shortened:
                self._restart(manager, ailing)
                if ailing.task.id in self._handled and ailing.service.minimum:
                    shortened.add(ailing.name)

    def supervise(self, manager: DockerApi, tasks: Sequence[Task]) -> list[Task]:
        """Restart the tasks outside the DNS. Return all tasks, with the state `starting` if they do not work yet."""
        waiting = self.look(manager, tasks)
        self.restart_unlisted(manager, waiting)
        return as_starting(tasks, waiting)

    def _report(self, ailing: Ailing) -> None:
        if ailing.task.id not in self._handled:
            self._handled.add(ailing.task.id)
            self.warn(f"service {ailing.name}: {ailing}; {ailing.cure}")

    def _restart(self, manager: DockerApi, ailing: Ailing) -> None:
        task, replica = ailing.task, (ailing.task.service, ailing.task.place)
        # Swarm takes a task that ends during an update for a failure of the new version.
        if task.id in self._handled or ailing.service.is_updating or self._restarts[replica] >= _MOST_RESTARTS:
            return
        self.ctx.run.progress(f"{ailing.host}: restarting a task of {ailing.name}, which {ailing.health}")
        if _stop_container(self.ctx, ailing) if ailing.service.is_endless else replace_tasks(manager, ailing.service):
            self._handled.add(task.id)
            self._restarts[replica] += 1


def _stop_container(ctx: Context, ailing: Ailing) -> bool:
    """Stop a task as Swarm would, so that its restart policy starts a successor. Return False without an answer."""
    grace = ailing.service.grace_seconds
    try:
        with open_engine(ctx, ailing.host) as api:
            if container := find_container(api, ailing.task.id):
                api.request("POST", f"/containers/{container}/stop", params={"t": grace}, timeout=grace + _STOP_SECONDS)
    except Cancelled:
        raise
    except MetalError as error:
        ctx.run.progress(f"{ailing.host}: the task of {ailing.name} has not stopped: {error.brief}")
        return False
    return True
