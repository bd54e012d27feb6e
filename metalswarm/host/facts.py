"""Facts about a host: system, hardware, clock and addresses, read in one round trip."""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from metalswarm.advice import first_boot_late
from metalswarm.errors import HostError, HostFault
from metalswarm.host import hardware
from metalswarm.host.hardware import Disk, Nic
from metalswarm.host.redundancy import Array, BondState, parse_arrays, parse_bonds
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

# Folders that Metalswarm, Consul and containerd write to. The engine's data folder is an argument of the script.
_FOLDERS = ("/etc", "/var/lib/metalswarm", "/var/lib/consul", "/var/lib/containerd")

# Run before an upgrade, because a fix may replace the running kernel under the same name. A reboot removes the note.
NOTE_KERNEL = """
if [ -e "/boot/vmlinuz-$(uname -r)" ] && [ ! -s /run/metalswarm-kernel ]; then
  sha256sum "/boot/vmlinuz-$(uname -r)" >/run/metalswarm-kernel
fi
"""

_RELEASE = HostScript.load(__package__, "release.sh")

_SCRIPT = HostScript.load(__package__, "facts.sh")


@dataclass(frozen=True)
class Release:
    """Operating system of a host.

    :ivar family: "debian" or "redhat".
    :ivar release: as in the settings ("debian-12").
    """

    family: str
    release: str


@dataclass(frozen=True)
class FileSystem:
    """One file system with data of Docker, Consul or Metalswarm.

    :ivar free: bytes, without the reserve for root.
    :ivar inodes: free inodes; None if their number has no limit, as on btrfs.
    """

    mount: str
    free: int
    inodes: int | None


@dataclass(frozen=True)
class Facts:
    """Facts about one host at one moment.

    :ivar os_id: ID of os-release ("debian"); `os_version` its VERSION_ID ("12").
    :ivar family: "debian" or "redhat".
    :ivar memory: bytes available to the kernel.
    :ivar serial: chassis serial number; None if missing, as in containers.
    :ivar uuid: system UUID in lower case; None if missing.
    :ivar macs: interface name -> MAC, lower case, without `usb_links`.
    :ivar usb_links: MACs of the USB links to the BMC. Many servers share them, so they identify none.
    :ivar clock: the host's clock, seconds since 1970.
    :ivar addresses: global addresses, in the order of the interfaces.
    :ivar fitted: bytes of installed memory, including the parts reserved by firmware and kernel; None if unknown.
    :ivar disks, nics: sorted by name.
    :ivar read_only: folders that should be writable but are not.
    :ivar file_systems: those with data of Docker, Consul or Metalswarm, or where it will be.
    :ivar reboot: why the host needs a reboot; empty if it needs none.
    """

    machine_id: str
    boot_id: str
    os_id: str
    os_version: str
    family: str
    kernel: str
    arch: str
    cpus: int
    memory: int
    serial: str | None
    uuid: str | None
    macs: Mapping[str, str]
    clock: float
    addresses: tuple[str, ...]
    fitted: int | None = None
    disks: tuple[Disk, ...] = ()
    nics: tuple[Nic, ...] = ()
    read_only: tuple[str, ...] = ()
    file_systems: tuple[FileSystem, ...] = ()
    usb_links: frozenset[str] = frozenset()
    arrays: tuple[Array, ...] = ()
    bonds: tuple[BondState, ...] = ()
    reboot: str = ""

    @property
    def own_macs(self) -> tuple[str, ...]:
        """MACs of the network cards that identify the machine, sorted."""
        return tuple(sorted(nic.mac for nic in self.nics if nic.mac not in self.usb_links))

    @property
    def release(self) -> str:
        """Release as in the settings ("debian-12"). Includes the minor version if there is one."""
        return _spelled(self.os_id, self.os_version)


def observe_facts(ssh: Ssh, data_root: str = "/var/lib/docker") -> Facts:
    """Read the facts of a host.

    :param data_root: folder of the engine's data, which may not exist yet.
    :raises HostError: COMMAND: the script failed. NOT_READY: a value is missing that every system has.
    """
    return parse_facts(_SCRIPT.run(ssh, *_FOLDERS, data_root), host=ssh.access.host)


def read_release(ssh: Ssh) -> Release:
    """Read only the release of the host's operating system."""
    told = ssh.script(f'say() {{ printf \'%s=%s\\n\' "$1" "$2"; }}\n{_RELEASE.text}').stdout
    values = dict(line.split("=", 1) for line in told.splitlines())
    return Release(_family(values["os_id"], values["os_like"]), _spelled(values["os_id"], values["os_version"]))


def _spelled(os_id: str, os_version: str) -> str:
    return f"{os_id}-{os_version}" if os_version else os_id


def parse_facts(text: str, *, host: str) -> Facts:
    """Parse the output of the script.

    :raises HostError: NOT_READY: a value is missing that every system has.
    """
    values: dict[str, str] = {}
    macs: dict[str, str] = {}
    addresses: list[str] = []
    carrying: set[str] = set()
    repeated = ("nic", "disk", "disk_id", "read_only", "file_system", "usb_link", "array", "bond_member")
    many: dict[str, list[str]] = {key: [] for key in repeated}
    for line in text.splitlines():
        key, _, value = line.partition("=")
        value = value.strip()
        if key == "mac":
            name, _, mac = value.partition(" ")
            if mac and mac != "00:00:00:00:00:00":
                macs[name] = mac.lower()
        elif key == "address":
            name, _, address = value.partition(" ")
            carrying.add(name.partition("@")[0])
            if address and address not in addresses:
                addresses.append(address)
        elif key in many:
            many[key].append(value)
        else:
            values[key] = value
    needed = ("machine_id", "boot_id", "os_id", "kernel", "arch", "cpus", "memory_kib", "clock")
    missing = [key for key in needed if not values.get(key)]
    # systemd writes "uninitialized" into an image; the first boot replaces it.
    if values.get("machine_id") == "uninitialized":
        missing.append("machine_id")
    if missing:
        raise HostError(
            f"the host does not report its {', '.join(missing)}",
            fault=HostFault.NOT_READY,
            host=host,
            tried=["/etc/machine-id, /etc/os-release, /proc, uname, date"],
            seen="empty",
            next_step=first_boot_late(host),
        )
    usb_links = frozenset(mac.lower() for mac in many["usb_link"])
    return Facts(
        machine_id=values["machine_id"],
        boot_id=values["boot_id"],
        os_id=values["os_id"],
        os_version=values.get("os_version", ""),
        family=_family(values["os_id"], values.get("os_like", "")),
        kernel=values["kernel"],
        arch=values["arch"],
        cpus=int(values["cpus"]),
        memory=int(values["memory_kib"]) * 1024,
        serial=hardware.known_serial(values.get("serial", "")),
        uuid=values.get("uuid", "").lower() or None,
        macs={name: mac for name, mac in macs.items() if mac not in usb_links},
        usb_links=usb_links,
        arrays=parse_arrays(many["array"]),
        bonds=parse_bonds(many["bond_member"]),
        reboot=values.get("reboot", ""),
        clock=float(values["clock"]),
        addresses=tuple(addresses),
        fitted=_fitted(values.get("fitted", "")),
        disks=hardware.parse_disks(many["disk"], many["disk_id"]),
        nics=hardware.parse_nics(many["nic"], carrying),
        read_only=tuple(dict.fromkeys(many["read_only"])),
        file_systems=tuple({each.mount: each for each in map(_file_system, many["file_system"])}.values()),
    )


def _file_system(line: str) -> FileSystem:
    """Parse free bytes, free inodes, all inodes and mount point."""
    free, inodes, most, mount = line.split(maxsplit=3)
    return FileSystem(mount, int(free), int(inodes) if most.isdigit() and int(most) else None)


def _fitted(text: str) -> int | None:
    """Compute the installed memory in bytes.

    :param text: number of the kernel's memory blocks, and the hexadecimal size of one.
    """
    blocks, _, size = text.partition(" ")
    return int(blocks) * int(size, 16) if blocks and size else None


def _family(os_id: str, like: str) -> str:
    """Return the package family from `ID` and `ID_LIKE`. Return `ID` if the family is unknown."""
    words = {os_id, *like.split()}
    if words & {"debian", "ubuntu"}:
        return "debian"
    if words & {"rhel", "fedora", "centos", "redhat"}:
        return "redhat"
    return os_id


_SAMPLES = 3


@dataclass(frozen=True)
class Skew:
    """Seconds by which the host's clock is ahead of ours, with the error of the measurement."""

    seconds: float
    error: float

    def within(self, bound: float) -> bool:
        """Return True if the clock may be within `bound`, given the error of the measurement."""
        return abs(self.seconds) - self.error <= bound

    def __str__(self) -> str:
        side = "ahead of" if self.seconds >= 0 else "behind"
        return f"{abs(self.seconds):.2f} s {side} ours (measured to {self.error:.2f} s)"


def skew_of(before: float, remote: float, after: float) -> Skew:
    """Compute the skew from one exchange: our clock before and after it, and the host's clock."""
    return Skew(remote - (before + after) / 2, (after - before) / 2)


def measure_skew(ssh: Ssh, *, allowed: float = 0, clock: Callable[[], float] = time.time) -> Skew:
    """Measure the skew several times. Keep the result of the fastest exchange, which has the smallest error.

    :param allowed: stop as soon as the skew is certain to be below these seconds.
    """
    best: Skew | None = None
    for _ in range(_SAMPLES):
        before = clock()
        remote = float(ssh.run(["date", "+%s.%N"]).stdout)
        seen = skew_of(before, remote, clock())
        if best is None or seen.error < best.error:
            best = seen
        if abs(best.seconds) + best.error < allowed:
            break
    assert best is not None
    return best


def in_step(ssh: Ssh) -> bool:
    """Return True if the kernel reports that a time service synchronises the clock."""
    done = ssh.run(["timedatectl", "show", "--property=NTPSynchronized", "--value"], check=False)
    return done.stdout.strip() == "yes"
