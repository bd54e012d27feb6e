"""The facts that checks judge. Each reader fills in those that it knows."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from metalswarm.model.finding import Cure
from metalswarm.model.node import Node, Role
from metalswarm.model.restarts import without_past_errors
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState, examine_service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task


@dataclass(frozen=True)
class Symptom:
    """Description of something that is wrong with a service or a node, without its name.

    :ivar words: our own words, names and numbers. They may be posted to a webhook.
    :ivar cause: text of Swarm, a container or another program, which may quote a secret.
    """

    words: str = ""
    cause: str = ""
    cure: Cure | None = None

    def __str__(self) -> str:
        return ": ".join(filter(None, (self.words, self.cause)))


@dataclass(frozen=True)
class ReplicaCount:
    """Healthy replicas of a service with a minimum, and the way to more of them."""

    healthy: int
    description: str
    cure: Cure | None = None


@dataclass(frozen=True)
class ServiceFacts:
    """A service in its swarm. A fact that the reader does not know keeps its default, with which no check fails.

    :ivar now: Unix time on the managers' clock.
    :ivar manager: host on which a cure can run `docker service`.
    :ivar advise: returns the cure for an error of its tasks.
    :ivar join_hosts: shortens a long list of names.
    :ivar missing_hosts: should run this global service, but have no node that takes its task.
    :ivar failed_run: of a scheduled job, from the record of its timer.
    :ivar starting_tasks, judged_tasks: IDs of the tasks whose containers start, and of those among them whose progress
        or trouble is known.
    :ivar unlisted, closed_ports, doubtful_ports, decision, condition, stuck_start: from the hosts of its containers.
    :ivar is_changed_by_hand: since the last update.
    :ivar must_stop_first: its Compose file gives it data that two containers must not write at once.
    :ivar loose_data: bind mounts and other data in its Compose file that nothing keeps it with.
    """

    service: Service
    swarm: Snapshot
    now: float = 0
    manager: str = ""
    advise: Callable[[str], Cure] = Cure
    join_hosts: Callable[[Sequence[str]], str] = ", ".join
    missing_hosts: Sequence[str] = ()
    replicas: ReplicaCount | None = None
    failed_run: Symptom | None = None
    starting_tasks: Collection[str] = ()
    judged_tasks: Collection[str] = ()
    hosts_without_image: Sequence[str] = ()
    unlisted: Symptom | None = None
    closed_ports: Symptom | None = None
    doubtful_ports: Symptom | None = None
    decision: Symptom | None = None
    condition: Symptom | None = None
    stuck_start: Symptom | None = None
    is_changed_by_hand: bool = False
    must_stop_first: bool = False
    loose_data: Sequence[str] = ()

    @property
    def tasks(self) -> Sequence[Task]:
        return self.swarm.tasks_of(self.service.name)

    @cached_property
    def present_tasks(self) -> list[Task]:
        """Its tasks without the errors that are over. The error that has stopped an update still counts."""
        if self.service.is_job or self.service.has_failed_update:
            return [*self.tasks]
        return without_past_errors(self.tasks, self.starting_tasks, self.judged_tasks)

    @cached_property
    def state(self) -> ServiceState:
        state = examine_service(self.service, self.present_tasks, self.swarm.nodes, len(self.missing_hosts))
        if not self.missing_hosts or self.service.has_failed_update:
            return state
        return replace(state, problem=f"{state.problem}, missing on {self.join_hosts(self.missing_hosts)}")

    @property
    def is_starting(self) -> bool:
        """True if its tasks start without an error, as those of a global service do on a new host."""
        return self.state.phase is Phase.STARTS and not (self.state.cause or self.missing_hosts)

    @property
    def has_running_task(self) -> bool:
        """True also if a task has done its work."""
        return bool(self.state.running) or any(task.is_serving for task in self.tasks)


@dataclass(frozen=True)
class NodeFacts:
    """A node, and the settings of its host. The managers do not know these."""

    node: Node
    availability: str = ""
    role: Role | None = None
