"""The volume backups of a cluster, as resources and the state have them."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import urlsplit

PERIODS = {"hourly": "1h", "daily": "24h", "weekly": "168h"}


@dataclass(frozen=True)
class VolumeBackups:
    """The resolved key `backup.volumes`; see :class:`metalswarm.settings.models.backup_model.VolumeBackupsModel`.

    The defaults here give a meaning to the values that a state leaves out, so they must never change. The model has
    the defaults of the configuration.

    :ivar chosen: Metalswarm has chosen the keepers. Each of them keeps the backups of its own volumes too.
    :ivar scales_reserve: backups leave more than `reserve` free on a large disk.
    """

    to: tuple[str, ...]
    schedule: str = "daily"
    keep: int = 30
    prune: bool = True
    max_pause: float = 30
    dump: Mapping[str, str] = field(default_factory=dict)
    exclude: tuple[str, ...] = ()
    reserve: int = 2 * 2**30
    port: int = 8477
    credentials: str | None = None
    host_key: str | None = None
    chosen: bool = False
    scales_reserve: bool = False

    @property
    def url(self) -> str:
        """Empty if hosts keep the backups."""
        return self.to[0] if ":" in self.to[0] else ""

    @property
    def server(self) -> str:
        """Name or address in the URL."""
        return urlsplit("//" + self.url.partition("//")[2]).hostname or ""

    @property
    def keepers(self) -> tuple[str, ...]:
        return () if self.url else self.to

    @property
    def seconds(self) -> int:
        """Interval of the schedule."""
        text = PERIODS.get(self.schedule, self.schedule)
        return int(text[:-1]) * (60 if text.endswith("m") else 3600)

    @property
    def excluded(self) -> tuple[str, ...]:
        """Every member can read the backups, and Portainer's data opens the engines of all hosts."""
        return (*self.exclude, "portainer_portainer_data")


@dataclass(frozen=True)
class StateRole:
    """The rotation numbers from which a manager's keys for backups of the cluster's state follow."""

    acl: int
    join: int
    swarm: int


@dataclass(frozen=True)
class BackupRole:
    """The part of one host in the backups of a cluster.

    :ivar cluster: its id.
    :ivar addresses: of the keepers.
    :ivar member: it backs up its volumes.
    :ivar maintains: it checks and prunes its own repository, or the one at the URL.
    :ivar state: it backs up the cluster's state while it leads the swarm; None for any host but a manager.
    """

    cluster: str
    settings: VolumeBackups
    addresses: Mapping[str, str] = field(default_factory=dict)
    seed_number: int = 1
    member: bool = True
    maintains: bool = False
    state: StateRole | None = None

    @property
    def keeps(self) -> bool:
        return self.maintains and not self.settings.url
