"""Host records: local data about each host's last incarnation, for times when the host does not answer."""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, ClassVar

from metalswarm.errors import HostError, HostFault
from metalswarm.local.local_files import needed, reason, write_file


@dataclass(frozen=True)
class HostRecord:
    """Last incarnation of this stack on one host.

    :ivar installed: last known generation.
    :ivar wipe: its pool had `on_leave: reinstall`.
    :ivar probing: the host was started from its disk for a probe, which has not ended.
    :ivar machine_id: machine id of its system; empty if unknown.
    :ivar host_key: SSH host key as `type base64`; empty if unknown.
    :ivar armed: incarnation with a prepared install whose system has not answered yet; empty for none.
    :ivar missed: incarnation whose system did not answer in time; empty for none.
    :ivar prepared: a network boot was set in the BMC, and the host was not seen on since.
    :ivar started: the host was off, and was switched on for this network boot. The command may be lost as long as
        `prepared` is set too.
    :ivar former: SSH host keys of its earlier systems. The stack's state has one of them if a later run was killed.
    :ivar hardware: as its last ready system reported it; see :func:`metalswarm.host.plan.hardware`.
    :ivar withdrawn: its network boot was removed unused, so a system that answers is the old one.
    :ivar medium: its unfinished installation has used a virtual CD.
    """

    installed: int
    wipe: bool = False
    probing: bool = False
    machine_id: str = ""
    host_key: str = ""
    armed: str = ""
    missed: str = ""
    prepared: bool = False
    started: bool = False
    former: tuple[str, ...] = ()
    hardware: Mapping[str, Any] = field(default_factory=dict)
    withdrawn: bool = False
    medium: bool = False

    def after(self, before: HostRecord | None) -> HostRecord:
        """Return this record with what stays known of the systems before."""
        if before is None:
            return self
        keys = (*before.former, before.host_key)
        former = tuple(dict.fromkeys(key for key in keys if key not in ("", self.host_key)))
        return replace(self, former=former, hardware=self.hardware or before.hardware)

    def follows(self, host_key: str) -> bool:
        """Return True if this record is newer than the system with this host key.

        False if the key is not known here, because another workstation has installed the host since.
        """
        return host_key in self.former or (bool(self.armed) and host_key == self.host_key)


class HostKeys(dict[str, str]):
    """SSH host keys by host. Raises the saved error for a host whose record cannot be read."""

    def __init__(self) -> None:
        super().__init__()
        self.unread: dict[str, HostError] = {}

    def get(self, host: str, default: Any = None) -> Any:
        if host in self.unread:
            raise self.unread[host]
        return super().get(host, default)


class HostRecords:
    """Folder with one small file for each host. It survives a crash between two incarnations.

    The host's ownership marker and the stack's state take precedence: another workstation may have installed the host.
    A record counts while the host is off or does not answer, and after a killed run. Without a record the host is
    probed, or the update refuses to install it.
    """

    _confirmed: ClassVar[set[Path]] = set()

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def is_confirmed(self, host: str) -> bool:
        """Return True if this process has written the record, or compared it with the state."""
        return self._path(host) in self._confirmed

    def host_keys(self, hosts: Iterable[str], saved: Mapping[str, str] | None = None) -> HostKeys:
        """Return the known SSH host key of each host. Leaves out hosts that are being installed.

        An unreadable record raises only when that host's key is requested.

        :param saved: keys in the stack's state. They take precedence, unless a killed run has installed the host since.
        """
        keys = HostKeys()
        for host in hosts:
            key = (saved or {}).get(host, "")
            try:
                entry = self.read(host)
            except HostError as error:
                if not key:
                    keys.unread[host] = error
                entry = None
            if entry and (not key or entry.follows(key)):
                key = "" if entry.armed else entry.host_key
            if key:
                keys[host] = key
        return keys

    def knows(self, host: str) -> bool:
        """Return True if this workstation has seen the host's key, or has begun to install it."""
        entry = self.read(host)
        return entry is not None and bool(entry.host_key or entry.armed or entry.installed)

    def installing(self, hosts: Iterable[str], saved: Mapping[str, str] | None = None) -> tuple[str, ...]:
        """Return the hosts with a prepared install whose system has not answered yet. Skips unreadable records.

        :param saved: as in :meth:`host_keys`. Another workstation may have finished the installation.
        """
        found = []
        for host in hosts:
            with suppress(HostError):
                entry = self.read(host)
                key = (saved or {}).get(host, "")
                found += [host] if entry and entry.armed and (not key or entry.follows(key)) else []
        return tuple(found)

    def read(self, host: str) -> HostRecord | None:
        path = self._path(host)
        try:
            text = path.read_text(encoding="utf-8")
        except FileNotFoundError:
            return None
        except OSError as error:
            raise _file_error("read", host, error, path) from None
        try:
            data = json.loads(text)
            return HostRecord(
                installed=int(data["installed"]),
                wipe=bool(data["wipe"]),
                probing=bool(data["probing"]),
                machine_id=str(data["machine_id"]),
                host_key=str(data["host_key"]),
                armed=str(data.get("armed", "")),
                missed=str(data.get("missed", "")),
                prepared=bool(data.get("prepared", False)),
                started=bool(data.get("started", False)),
                former=tuple(map(str, data.get("former", ()))),
                hardware=dict(data.get("hardware", {})),
                withdrawn=bool(data.get("withdrawn", False)),
                medium=bool(data.get("medium", False)),
            )
        except ValueError, KeyError, TypeError:
            raise HostError(
                "its local host record cannot be read",
                fault=HostFault.NOT_READY,
                host=host,
                seen=text[:80],
                next_step=f"delete {path}. The next run then looks at the host itself before an installation",
            ) from None

    def write(self, host: str, entry: HostRecord) -> None:
        """Write the record of a host.

        :raises HostError: the file cannot be written. The caller must not continue.
        """
        path = self._path(host)
        try:
            write_file(path, json.dumps(asdict(entry)) + "\n")
            self._confirmed.add(path)
        except OSError as error:
            raise _file_error("written", host, error, path) from None

    def note_probe(self, host: str) -> None:
        """Record the start of a probe."""
        self._change(host, probing=True)

    def note_boot(self, host: str, incarnation: str, *, installing: bool) -> None:
        """Record the decision on an incarnation's first boot. Writes no file if nothing else is known."""
        unprepared = {} if installing else {"prepared": False, "started": False, "withdrawn": False}
        self._change(host, probing=False, armed=incarnation if installing else "", missed="", **unprepared)

    def note_prepared(self, host: str) -> None:
        """Record that a network boot was set in the BMC."""
        self._change(host, prepared=True, started=False, withdrawn=False)

    def note_medium(self, host: str) -> None:
        """Record that the BMC is about to get a virtual CD."""
        self._change(host, medium=True)

    def note_start(self, host: str) -> None:
        """Record that the host is off and gets the command to switch on. Call this right before the command."""
        self._change(host, started=True, missed="")

    def note_on(self, host: str) -> None:
        """Record that the host was seen on after that command."""
        self._change(host, prepared=False)

    def note_missed(self, host: str, incarnation: str) -> None:
        """Record that this incarnation's system did not answer. The next run then repeats its boot."""
        self._change(host, missed=incarnation, prepared=False)

    def note_withdrawn(self, host: str, incarnation: str) -> None:
        """Record that an unused network boot is about to be removed. The next run sets it again."""
        self._change(host, missed=incarnation, prepared=False, started=False, withdrawn=True)

    def note_installed(self, host: str, generation: int) -> None:
        """Record the generation of an ending incarnation if it is higher than the known one.

        Another workstation may have installed it. An unfinished install is not recorded.
        """
        before = self.read(host) or HostRecord(0)
        self._confirmed.add(self._path(host))
        if not before.armed and before.installed < generation:
            self._change(host, installed=generation)

    def _change(self, host: str, **what: Any) -> None:
        after = replace(self.read(host) or HostRecord(0), **what)
        if after == HostRecord(0):
            self.forget(host)
        else:
            self.write(host, after)

    def forget(self, host: str) -> None:
        self._path(host).unlink(missing_ok=True)

    def _path(self, host: str) -> Path:
        return self._folder / f"{host}.json"


def _file_error(done: str, host: str, error: OSError, path: Path) -> HostError:
    """Make the error for a file problem.

    :param done: the failed operation as a participle.
    """
    return HostError(
        f"its local host record cannot be {done}",
        fault=HostFault.NOT_READY,
        host=host,
        seen=reason(error, path),
        next_step=needed(path.parent),
    )
