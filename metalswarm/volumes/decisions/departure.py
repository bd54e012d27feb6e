"""Fate of the volumes that must leave a host. A preview asks with recorded facts, and an update with live ones."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum

from metalswarm.compose.services.volumes import is_pin
from metalswarm.grouping import grouped
from metalswarm.settings.sections.limits import Limits
from metalswarm.volumes.decisions.doubts import is_abandoned

_COPY_BY_HAND = "undo the change, or copy the files to the other hosts yourself"


class Fate(Enum):
    MOVED = "it is copied to its new host"
    RESTORED = "the backup in `limits.restore` replaces it"
    GIVEN_UP = "it cannot move, and `limits.abandon` names it"
    REFUSED = "it cannot move, and the settings make no choice"
    NOT_RESTORED = "`limits.restore` names it, but no host can take it, so the update refuses"


@dataclass(frozen=True)
class Obstacle:
    """Reason why a volume cannot move, with the cure that gives up no data."""

    why: str
    cure: str = ""

    def describe(self, host: str) -> str:
        """Return the words that follow the name of the volume."""
        return f"cannot move from {host}: {self.why}"


@dataclass(frozen=True)
class Source:
    """Facts about a host that has volumes.

    :ivar silence: completes "the host is ..."; empty if it answers.
    :ivar hindrance: why no volume can leave it, although it answers.
    :ivar remote: volumes with another driver or mount options.
    :ivar absent: volumes of which it has no copy.
    :ivar doubted: volumes whose current copy is not known. The caller refuses for that reason.
    """

    host: str
    silence: str = ""
    hindrance: str = ""
    remote: Collection[str] = ()
    absent: Collection[str] = ()
    doubted: Collection[str] = ()

    def obstacle_to(self, volume: str) -> Obstacle | None:
        if why := (f"the host is {self.silence}" if self.silence else self.hindrance):
            return Obstacle(why, f"bring {self.host} back for one update, in the inventory and in service")
        if volume in self.remote:
            return Obstacle("it has mount options or another driver", _COPY_BY_HAND)
        return Obstacle("bind mounts do not move", _COPY_BY_HAND) if is_pin(volume) else None


@dataclass(frozen=True)
class Departure:
    """Volumes that leave one host.

    :ivar fates: by volume. A volume without data to lose has none.
    :ivar obstacles: by volume that is not moved.
    """

    source: Source
    fates: Mapping[str, Fate]
    obstacles: Mapping[str, Obstacle]

    @property
    def host(self) -> str:
        return self.source.host

    def volumes(self, *fates: Fate) -> list[str]:
        return [volume for volume, fate in self.fates.items() if fate in fates]

    def by_obstacle(self, *fates: Fate) -> dict[Obstacle, list[str]]:
        return grouped((self.obstacles[volume], volume) for volume in self.volumes(*fates))


def plan_departure(source: Source, volumes: Iterable[str], limits: Limits, no_place: Obstacle | None) -> Departure:
    """Decide about each volume on its own, so that the consent for one never covers another.

    :param no_place: why no host can take them; None if one can.
    """
    fates, obstacles = {}, {}
    for volume in volumes:
        obstacle = source.obstacle_to(volume) or (None if volume in source.absent else no_place)
        if source.silence and limits.restore_time(source.host, volume):  # no backup replaces data that can be read
            fates[volume] = Fate.NOT_RESTORED if no_place else Fate.RESTORED
        elif volume in source.doubted:
            continue
        elif obstacle:
            fates[volume] = Fate.GIVEN_UP if is_abandoned(limits.abandon, source.host, [volume]) else Fate.REFUSED
        elif volume not in source.absent:
            fates[volume] = Fate.MOVED
        if obstacle:
            obstacles[volume] = obstacle
    return Departure(source, fates, obstacles)
