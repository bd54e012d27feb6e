"""Stand-ins for the scripts that read, copy and rename the directories of volumes on a host."""

from __future__ import annotations

from metalswarm.errors import HostError
from metalswarm.volumes import copies, transfer
from metalswarm.volumes.spec import Copy
from tests.simulator.hosts import DATA, Directory


def find_copies(ctx, hosts, volumes):
    def state(host, name):
        try:
            if copies.off_limits(ctx, host):
                return Copy.UNKNOWN
            ssh = copies.connect(ctx, host)
            ssh.check(engine=True)
        except HostError:
            return Copy.UNKNOWN
        found = ssh.host.volumes.get(name)
        if found is None:
            return Copy.ABSENT
        if DATA in found and found[DATA].rows:
            return Copy.DATA
        return Copy.STALE if DATA not in found or "stale" in found else Copy.EMPTY

    return {name: {host: state(host, name) for host in sorted(hosts)} for name in sorted(volumes)}


class Volume:
    """Methods that replace those of the real class."""

    def size(self):
        self.ssh.check(engine=True)
        return self.ssh.host.volumes[self.name][DATA].size

    def space(self):
        self.ssh.check(engine=True)
        found = self.ssh.host.volumes.get(self.name, {})
        return self.ssh.host.free, sum(found[name].size for name in ("incoming", "stale") if name in found)

    def receive(self, labels):
        with self.ssh.change(f"receive {self.name}", engine=True):
            found = self.ssh.host.volumes.setdefault(self.name, {})
            _keep(self, found, DATA)
            if stale := found.pop("stale", None):
                self.ssh.world.ledger.check_destroyed(self.ssh.host, self.name, stale.rows, "a deletion")
            found.setdefault("incoming", Directory())
        return f"/var/lib/docker/volumes/{self.name}/incoming"

    def activate(self):
        with self.ssh.change(f"activate {self.name}", engine=True):
            found = self.ssh.host.volumes.get(self.name)
            if found is None:
                raise self.ssh.failed("no such volume")
            if "incoming" in found:
                _keep(self, found, DATA)
                found[DATA] = found.pop("incoming")

    def retire(self):
        with self.ssh.change(f"retire {self.name}", engine=True):
            found = self.ssh.host.volumes.get(self.name, {})
            if DATA in found:
                _keep(self, found, "stale")
                found["stale"] = found.pop(DATA)

    def reopen(self):
        with self.ssh.change(f"reopen {self.name}", engine=True):
            self.ssh.host.volumes.get(self.name, {}).setdefault(DATA, Directory())

    def clear(self):
        with self.ssh.change(f"clear {self.name}", engine=True):
            found = self.ssh.host.volumes.get(self.name, {})
            for name in ("stale", "incoming", DATA):
                _keep(self, found, name)
            found[DATA] = Directory()


def _keep(volume, found, name):
    if (directory := found.pop(name, None)) and directory.rows:
        found[volume.ssh.world.new_id("kept")] = directory


def end_transfer(ssh):
    ssh.check()


class Transfer:
    """Methods that replace those of the real class. Containers go on writing after each copy."""

    def open(self):
        self._source.check()
        self._target.check()

    def copy_live(self):
        _copy(self, "live")
        self._source.world.clock.spend(2)
        self._source.world.write()

    def copy_rest(self):
        _copy(self, "the rest of")


def _copy(transfer, part):
    source, target = transfer._source, transfer._target
    for name, paths in transfer._paths.items():
        with target.change(f"copy {part} {name} from {source.host.name}"):
            original = source.host.volumes.get(name, {}).get(paths.source.rpartition("/")[2])
            copy = target.host.volumes.get(name, {}).get(paths.target.rpartition("/")[2])
            if not (source.is_open and original and copy):
                raise transfer._failure(f"rsync could not copy volume {name}", "connection closed", "check the hosts")
            fits, before = original.size - copy.size <= target.host.free, copy.rows
            # A full disk takes the first row.
            copy.rows, copy.written = original.rows if fits else original.rows & -original.rows, original.written
            target.world.ledger.check_destroyed(target.host, name, before, "rsync")
            if not fits:
                raise transfer._failure(f"rsync could not copy volume {name}", "No space left", "free some space")


FUNCTIONS = {copies.find_copies: find_copies, transfer.end_transfer: end_transfer}
CLASSES = {copies.Volume: Volume, transfer.Transfer: Transfer}
