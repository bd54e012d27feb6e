"""Everything outside the workstation. It can be pickled."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from tests.simulator.clock import Clock, Killed
from tests.simulator.hosts import Container, Host
from tests.simulator.ledger import Ledger
from tests.simulator.replicated import check_erased
from tests.simulator.swarm import Swarm

_BOOT_SECONDS, _INSTALL_SECONDS = 30.0, 60.0


class World:
    """Hosts, swarms, Consul and a registry. After a change from outside, call :meth:`changed`.

    :ivar consul: True for a server, by member.
    :ivar registry: it serves images. Otherwise it answers 429.
    :ivar declared: the paths of the volumes that an image declares, by its name.
    :ivar boundaries: their number in this command. There is one before and one after each change of the world.
    :ivar faults: what happens at a boundary, by its number.
    :ivar on_change: called with the description of each change, before it is made.
    """

    def __init__(self, hosts: int) -> None:
        self.clock = Clock(self.act)
        self.hosts = {f"n{i}": Host(f"n{i}", f"192.0.2.{i}") for i in range(1, hosts + 1)}
        self.swarms: list[Swarm] = []
        self.consul: dict[str, bool] = {}
        self.keys: dict[str, tuple[bytes, int]] = {}
        self.registry = True
        self.declared: dict[str, list[str]] = {}
        self.ledger = Ledger(self)
        self.trace: list[str] = []
        self.boundaries = 0
        self.faults: dict[int, Callable[[], None]] = {}
        self.on_change: Callable[[str], None] | None = None
        self.killed = False
        self._ids = 0

    @property
    def swarm(self) -> Swarm:
        return self.swarms[-1]

    def new_id(self, kind: str) -> str:
        self._ids += 1
        return f"{kind}-{self._ids}"

    def log(self, line: str) -> None:
        self.trace.append(f"{self.clock.now:7.0f}    {line}")

    def containers(self, service: str) -> list[tuple[Host, Container]]:
        return [
            (host, one) for host in self.hosts.values() for one in host.containers.values() if one.service == service
        ]

    @contextmanager
    def change(self, what: str) -> Iterator[None]:
        """Let the product change something. Other operations may come first."""
        self.check_alive()
        self.clock.spend(self.clock.random.choice((0.0, 0.02)))
        if self.on_change:
            self.on_change(what)
        self._boundary()
        self.log(what)
        self.write()
        yield
        self.changed()
        self._boundary()

    def check_alive(self) -> None:
        if self.killed:
            raise Killed

    def kill(self) -> None:
        """End the product's process at once."""
        self.killed = True
        raise Killed

    def _boundary(self) -> None:
        self.boundaries += 1
        if fault := self.faults.pop(self.boundaries, None):
            fault()

    def changed(self) -> None:
        for swarm in self.swarms:
            swarm.hurry()
        self.act()
        self.clock.stir()

    def act(self) -> None:
        """Do everything that is due."""
        now, indexes = self.clock.now, [swarm.index for swarm in self.swarms]
        for host in self.hosts.values():
            if host.up_at is not None and host.up_at <= now:
                host.up, host.up_at, host.running = True, None, host.engine
                host.broken, host.breaks = host.breaks or host.broken, ""
                self.clock.stir()
            if host.engine_at is not None and host.engine_at <= now:
                host.running, host.engine_at = True, None
                self.clock.stir()
            if host.cut_until is not None and host.cut_until <= now:
                self.log(f"{host.name} has its network again")
                host.cut, host.cut_until = False, None
                self.clock.stir()
            for container in [*host.containers.values()]:
                if container.stops_at is not None and container.stops_at <= now:
                    self.stop(host, container)
        for swarm in self.swarms:
            swarm.act()
        if indexes != [swarm.index for swarm in self.swarms]:
            self.clock.stir()
        self.ledger.watch()

    def write(self) -> None:
        """Let each container write a row into each of its volumes."""
        for host in self.hosts.values():
            for container in host.containers.values():
                self.ledger.write(host, container)

    def start(self, host: Host, container: Container) -> None:
        self.log(f"{host.name}: {container.service} starts")
        self.ledger.check_start(host, container)
        host.containers[container.task], container.started_at = container, self.clock.now
        self.ledger.write(host, container)

    def stop(self, host: Host, container: Container) -> None:
        self.log(f"{host.name}: {container.service} has stopped")
        self.ledger.write(host, container)
        del host.containers[container.task]
        for id_ in container.anonymous:  # Swarm does this a few tasks later
            host.volumes.pop(id_, None)
        self.clock.stir()

    def power_off(self, host: Host) -> None:
        host.halt()
        host.power = False

    def boot(self, host: Host) -> None:
        """Switch a host on, or restart it. A network boot installs it."""
        host.halt()
        host.power, installs = True, host.boot_target == "pxe"
        host.boots += 1
        self.ledger.note_change(host)
        if host.boot_once:
            host.boot_target, host.boot_once = "default", False
        if installs:
            self.log(f"{host.name}: its disks are erased")
            had = {volume: host.rows(volume) for volume in host.volumes}
            if [name for name, server in self.consul.items() if server] == [host.name]:
                self.consul, self.keys = {}, {}
            check_erased(self, host)
            host.erase()
            for volume, rows in had.items():
                self.ledger.check_destroyed(host, volume, rows, "an installation")
        if host.system:
            host.up_at = self.clock.alarm(_INSTALL_SECONDS if installs else _BOOT_SECONDS)
