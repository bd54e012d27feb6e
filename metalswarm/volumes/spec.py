"""Groups of volumes, and the hosts that may have them."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from metalswarm.compose.services.volumes import Consumer
from metalswarm.model.constraints import read_constraint
from metalswarm.model.node import Node


@dataclass(frozen=True)
class Group:
    """Volumes and services that must be on one host. The volume of a removed stack has no service."""

    volumes: tuple[str, ...]
    consumers: tuple[Consumer, ...] = ()

    def describe(self, volumes: Iterable[str] = ()) -> str:
        """Name some of the volumes with the services; default: all."""
        named = _several("volume", tuple(volumes) or self.volumes)
        return f"{named} of {self.services}" if self.consumers else f"unused {named}"

    def labels_of(self, volume: str) -> Mapping[str, str]:
        """Return the labels with which Docker would create a volume."""
        return next((one.labels[volume] for one in self.consumers if volume in one.labels), {})

    @property
    def services(self) -> str:
        return _several("service", tuple(one.name for one in self.consumers))


def _several(kind: str, names: tuple[str, ...]) -> str:
    return f"{kind}{'s' if len(names) > 1 else ''} {', '.join(names)}"


@dataclass(frozen=True)
class Host:
    """A host as it will be after this update.

    :ivar node: with the labels and the role of the settings; None if the host is not in the swarm.
    :ivar facts: values for constraints, from the settings.
    :ivar keeps: it stays in the cluster, and runs tasks.
    :ivar takes: it can get a volume now.
    :ivar comes: it can get a volume later in this update.
    :ivar erased: this update will reinstall it.
    :ivar tasks: the service of each task on it.
    """

    name: str
    node: Node | None = None
    facts: Mapping[str, str] = field(default_factory=dict)
    keeps: bool = True
    takes: bool = False
    comes: bool = False
    erased: bool = False
    tasks: tuple[Consumer, ...] = ()

    def fits(self, consumers: Iterable[Consumer]) -> bool:
        """Return True if the host meets the placement constraints of all services."""
        constraints = (read_constraint(text) for one in consumers for text in one.constraints)
        return all(self.node.meets(one) if self.node else one.fits(self.facts) for one in constraints)

    def has_room(self, group: Group) -> bool:
        """Return True if the reservations and host ports of the services are free."""
        names = {one.name for one in group.consumers}
        others = [one for one in self.tasks if one.name not in names]
        everything = (*others, *(consumer for consumer in group.consumers for _ in range(consumer.tasks)))
        taken = {port for one in others for port in one.ports}
        return self.node is None or (
            sum(one.cpus for one in everything) <= self.node.cpus
            and sum(one.memory for one in everything) <= self.node.memory
            and all(taken.isdisjoint(one.ports) for one in group.consumers)
        )
