"""The replicas of a service with a minimum, and whether one of them can be spared. No I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from metalswarm.compose.services.min_replicas import healthy_replicas
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState
from metalswarm.model.task import Task
from metalswarm.swarm.health.checkup import Checkup, look_into, stated_cure
from metalswarm.swarm.health.state import USABLE

MAY_WORK = (Health.HEALTHY, Health.UNKNOWN, Health.FAILING)
"""States of a replica that must not be stopped as a broken one. One failed check may be a passing fault."""


@dataclass(frozen=True)
class Redundancy:
    """A service with a minimum.

    :ivar replicas: by host, including the hosts that should have a replica.
    :ivar is_updating: Swarm is replacing its tasks, and may stop one at any moment.
    :ivar can_restart: a replica that is missing from the DNS can be restarted safely.
    """

    service: Service
    minimum: int
    replicas: Mapping[str, Health]
    is_updating: bool = False
    can_restart: bool = True
    checkups: Sequence[Checkup] = ()

    def hosts(self, *states: Health, without: str = "") -> frozenset[str]:
        return frozenset(host for host, health in self.replicas.items() if health in states and host != without)

    def holds_without(self, host: str) -> bool:
        """Return True if the other hosts alone keep the minimum."""
        return len(self.hosts(Health.HEALTHY, without=host)) >= self.minimum + self.is_updating

    def needs(self, host: str) -> bool:
        """Return True if the host's replica must not stop. A broken replica is never needed."""
        return host in self.hosts(*MAY_WORK) and not self.holds_without(host)

    def is_last(self, host: str) -> bool:
        """Return True if no other host has a replica that is as good, so that no advice may stop or erase this one."""
        rivals = self.hosts(*USABLE, without=host)
        if host in self.hosts(*USABLE):
            return not rivals
        return host in self.hosts(Health.STARTING) and not (rivals or self.hosts(Health.STARTING, without=host))

    @property
    def has_spare(self) -> bool:
        return len(self.hosts(Health.HEALTHY)) > self.minimum

    @property
    def under_way(self) -> frozenset[str]:
        """The hosts whose replica is starting, or is about to be restarted because it is missing from the DNS."""
        restarting = {host for host in self.hosts(Health.UNLISTED) if self.can_restart and not self.is_last(host)}
        return self.hosts(Health.STARTING) | restarting

    def is_catching_up(self, changing: Collection[str] = ()) -> bool:
        """Return True if more replicas may become healthy without anybody's help.

        :param changing: hosts that this update is working on.
        """
        returning = {*changing} - self.hosts(Health.HEALTHY)
        return self.is_updating or bool(returning or self.under_way or self.hosts(Health.FAILING))

    def describe(self, *, without: str = "") -> str:
        healthy = sorted(self.hosts(Health.HEALTHY, without=without))
        where = (" on other hosts" if without else "") + (f" ({', '.join(healthy)})" if healthy else "")
        parts = [f"{healthy_replicas(len(healthy))}{where}, and its minimum is {self.minimum}"]
        parts += [
            f"the replica on {host} {health}"
            for host, health in sorted(self.replicas.items())
            if health is not Health.HEALTHY and host != without
        ]
        return "; ".join([*parts, "Swarm is replacing its tasks"] if self.is_updating else parts)

    @property
    def cure(self) -> str:
        """The way to more healthy replicas. Below the minimum, a broken replica may have the only current data."""
        name = self.service.name
        if cure := stated_cure(self.checkups):
            return cure
        if self.hosts(Health.UNLISTED):
            return f"run `metalswarm status`, which has the cure for the replica of {name} that {Health.UNLISTED}"
        ailing = self.hosts(Health.STARTING, Health.FAILING, Health.MISSING)
        where = ", ".join(sorted(ailing))
        if ailing and ailing <= {one.host for one in self.checkups if one.is_advancing}:
            return f"wait until the replica of {name} on {where} is healthy: it is making progress"
        if ailing and len(self.hosts(Health.HEALTHY)) < self.minimum:
            holders = ", ".join(sorted(ailing | self.hosts(Health.HEALTHY)))
            return (
                f"{look_into(name, ailing)}. Do not restart, remove or reinstall {holders}, where the only current "
                "data may be"
            )
        if ailing:
            return (
                f"repair the replica of {name} on {where}, or wait until it is healthy. "
                f"`metalswarm logs {name}` shows its output"
            )
        away = sorted(self.hosts(Health.UNKNOWN, Health.AWAY))
        return f"add a host that can run {name}" + (f", or return {', '.join(away)} to service" if away else "")


def hosts_beyond_minimum(state: ServiceState, minimum: int, tasks: Iterable[Task], nodes: Sequence[Node]) -> list[str]:
    """Return the hosts whose replica is still starting, if the replicas that run already keep the minimum."""
    if state.phase is not Phase.STARTS or not 0 < minimum <= state.running:
        return []
    lacking = {task.node for task in tasks if task.is_wanted and task.state != "running"}
    return sorted(node.host for node in nodes if node.id in lacking)
