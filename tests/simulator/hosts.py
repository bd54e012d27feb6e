"""Servers with their power, disks, volumes and containers."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from tests.simulator.replicated import STALLED

if TYPE_CHECKING:
    from tests.simulator.swarm import Swarm

DATA = "_data"
MIB = 2**20
ANONYMOUS_LENGTH = 64


@dataclass(eq=False)
class Directory:
    """A copy of a volume.

    :ivar rows: a set of numbers, one bit for each row.
    :ivar written: time of the last write.
    :ivar marker: content of the file beside it.
    """

    rows: int = 0
    written: float = 0.0
    marker: str = ""

    @property
    def size(self) -> int:
        return 60 * MIB if self.rows else 4096


@dataclass(eq=False)
class Container:
    """The container of a task.

    :ivar mounts: by volume. A mount follows its directory through a rename.
    :ivar single: it is the one replica of its service.
    :ivar stops_at: when it ends after its SIGTERM. It writes until then.
    :ivar healthy_at: when its health check first passes; None if it has none.
    :ivar is_listed: Swarm's DNS has it.
    :ivar anonymous: the path of each of its anonymous volumes, by ID. The clients' rows in those are not owed.
    """

    task: str
    service: str
    template: dict[str, Any]
    mounts: dict[str, Directory]
    single: bool
    slot: int
    stops_at: float | None = None
    started_at: float = 0.0
    healthy_at: float | None = None
    is_listed: bool = False
    anonymous: dict[str, str] = field(default_factory=dict)

    def is_healthy(self, host: Host, now: float) -> bool:
        return self.healthy_at is None or (self.healthy_at <= now and STALLED not in host.faults)

    def copied(self, host: Host, at: float) -> int:
        """Return the bytes that it had received at a time. A stalled replica gets none."""
        return 0 if STALLED in host.faults else int((min(at, self.healthy_at or 0.0) - self.started_at) * MIB)


@dataclass(eq=False)
class Host:
    """A server.

    :ivar system: number of installations; 0 for empty disks.
    :ivar up: its system has booted.
    :ivar cut: its network cable is out. Its BMC has its own.
    :ivar cut_until: when that ends by itself.
    :ivar unplugged: it has no power supply, so its BMC is silent too.
    :ivar broken: error with which every container fails to start.
    :ivar breaks: value of `broken` after its next boot.
    :ivar faults: `sources` (of packages) are unreachable, an `upgrade` fails before its first change, `logins` of other
        hosts are refused, `saves` of images fail, the `overlay` network is lost.
    :ivar says: output of the health checks of its containers. `{copied}` stands for :meth:`Container.copied`.
    :ivar volumes: directories by volume and name.
    :ivar engine: Docker Engine is installed and enabled.
    :ivar running: Docker Engine runs.
    """

    name: str
    address: str
    power: bool = False
    boot_target: str = "default"
    boot_once: bool = False
    system: int = 0
    boots: int = 0
    up: bool = False
    up_at: float | None = None
    cut: bool = False
    cut_until: float | None = None
    unplugged: bool = False
    broken: str = ""
    breaks: str = ""
    faults: set[str] = field(default_factory=set)
    says: str = ""
    downloaded: str = ""
    capacity: int = 1024 * MIB
    files: dict[str, bytes] = field(default_factory=dict)
    volumes: dict[str, dict[str, Directory]] = field(default_factory=dict)
    volume_labels: dict[str, dict[str, str]] = field(default_factory=dict)
    volume_options: dict[str, dict[str, str]] = field(default_factory=dict)
    images: set[str] = field(default_factory=set)
    containers: dict[str, Container] = field(default_factory=dict)
    engine: bool = False
    running: bool = False
    engine_at: float | None = None
    daemon: dict[str, object] = field(default_factory=dict)
    locks: list[Any] = field(default_factory=list)
    consul: bool = False
    swarm: Swarm | None = None
    node: str = ""
    manager: bool = False

    @property
    def reachable(self) -> bool:
        return self.up and not self.cut

    @property
    def key(self) -> str:
        return f"ssh-ed25519 {self.name}-{self.system}"

    @property
    def free(self) -> int:
        return max(0, self.capacity - sum(directory.size for _, _, directory in self.copies()))

    def copies(self) -> Iterator[tuple[str, str, Directory]]:
        """Yield volume, name and content of each directory."""
        return ((volume, *each) for volume, found in self.volumes.items() for each in found.items())

    def rows(self, volume: str) -> int:
        """Return the rows in all directories of a volume."""
        rows = 0
        for directory in self.volumes.get(volume, {}).values():
            rows |= directory.rows
        return rows

    def stop_engine(self) -> None:
        self.running = False
        self.containers.clear()

    def halt(self) -> None:
        self.locks.clear()
        self.stop_engine()
        self.up, self.up_at, self.engine_at = False, None, None

    def erase(self) -> None:
        self.system += 1
        self.faults.discard(STALLED)
        self.files, self.volumes, self.volume_labels, self.volume_options, self.images = {}, {}, {}, {}, set()
        self.engine, self.consul, self.swarm, self.node, self.manager, self.broken = False, False, None, "", False, ""
