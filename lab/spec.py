"""Description of a lab: the names, addresses and paths of its hosts, and the file that keeps it."""

import hashlib
import json
import os
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, fields, replace
from enum import StrEnum
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from pathlib import Path

from metalswarm.errors import InputError, MetalError
from metalswarm.local.workstation import user_cache

CHECKOUT = Path(__file__).resolve().parent.parent
NAME = re.compile(r"[a-z][a-z0-9]{0,7}")
_PATH = re.compile(r"[A-Za-z0-9/._+@:=,-]+")
_SUBNET, _BMC_BASE = IPv4Network("10.77.0.0/24"), IPv4Address("127.0.2.0")
_FIRST_HOST = 11
"""Last number of the first host's address; 1 is the mirror."""
_PUBLIC = ("203.0.113", "198.51.100", "192.0.2")
"""The networks that are reserved for documentation."""
_ROUTED_HOSTS = 13
_BEHIND_NAT, _NAT_INTERFACE = "n3", IPv4Interface("192.168.1.10/24")


def public_interface(number: int) -> IPv4Interface:
    """Return one of the 15 public addresses of a routed lab. Each is in a subnet of its own."""
    return IPv4Interface(f"{_PUBLIC[(number - 1) % len(_PUBLIC)]}.{16 * number + 2}/28")


def _user_cache() -> Path:
    """Return the folder for downloads and builds, as tools/cache.py does.

    Systems that an earlier version has built in the checkout are used there.
    """
    earlier = CHECKOUT / ".metalswarm" / "cache"
    folder = user_cache()
    return earlier if folder.startswith("~") or any(earlier.glob("*image-*")) else Path(folder).resolve()


_CACHE = _user_cache()


class LabError(MetalError):
    """Failure to build, run or remove a lab."""


class System(StrEnum):
    """Operating system that a network install puts on a host."""

    DEBIAN_12 = "debian-12"
    DEBIAN_13 = "debian-13"

    @property
    def suite(self) -> str:
        """Return the name of the release in Debian's archives."""
        return {System.DEBIAN_12: "bookworm", System.DEBIAN_13: "trixie"}[self]


class Firmware(StrEnum):
    BIOS = "bios"
    UEFI = "uefi"


@dataclass(frozen=True)
class HostSpec:
    """Host of a lab.

    :ivar name: name in the inventory, and of the host's port at the switch.
    :ivar bmc: loopback address of the BMC.
    :ivar mac: hardware address of the first network interface; it never changes.
    :ivar directory: folder with the host's disk, BMC settings and logs.
    :ivar redfish_port: TCP port of the BMC's Redfish service; 0 for none.
    :ivar firmware: of an emulated machine; None for a container, which needs no firmware.
    :ivar redundant: see :class:`LabSpec`.
    :ivar public: in a routed lab, the address at which other hosts reach it. Only this machine uses `address` then.
    """

    name: str
    address: IPv4Address
    bmc: IPv4Address
    bmc_port: int
    mac: str
    directory: Path
    redfish_port: int = 0
    firmware: Firmware | None = None
    redundant: bool = False
    public: IPv4Interface | None = None

    @property
    def is_behind_nat(self) -> bool:
        return self.public is not None and self.name == _BEHIND_NAT

    @property
    def macs(self) -> tuple[str, ...]:
        """Return the hardware addresses of all network interfaces."""
        return (self.mac, f"06{self.mac[2:]}") if self.redundant else (self.mac,)

    @property
    def serial_port(self) -> int:
        """Return the TCP port on the BMC's address that is the serial port of an emulated machine."""
        return next(port for port in (2300, 2301, 2302) if port not in (self.bmc_port, self.redfish_port))

    @property
    def bmc_directory(self) -> Path:
        return self.directory / "bmc"

    @property
    def machine_directory(self) -> Path:
        return self.directory / "machine"

    @property
    def faults(self) -> Path:
        """Return the file of the faults that are armed on the host."""
        return self.directory / "faults.json"

    @property
    def fault_counts(self) -> tuple[Path, Path]:
        """Return the files in which the BMC and the firmware count their faults."""
        return self.bmc_directory / "fault-counts.json", self.machine_directory / "fault-counts.json"


@dataclass(frozen=True)
class LabSpec:
    """Description of a lab. Labs with different names, subnets and BMC addresses run side by side.

    :ivar name: at most 8 lower-case letters and digits.
    :ivar subnet: network of the hosts; its first address is the artifact mirror's.
    :ivar bmc_base: the BMC of host i has this address plus i.
    :ivar redfish_port: Redfish port of every BMC; 0 for IPMI alone.
    :ivar install_limit: number of network installs in a row without an owner; the next one is refused.
    :ivar bios, uefi: the last hosts are emulated machines with this firmware, so many of each. They boot from the
        network like real servers, and take a minute instead of a second.
    :ivar redundant: emulated machines have two system disks, two network cards on a switch with LACP and VLANs, and
        Secure Boot with UEFI.
    :ivar own_kernel: the hosts that are not emulated run User-mode Linux, instead of sharing this machine's kernel.
    :ivar routed: each host is in a subnet of its own, and n3 is behind NAT; see :mod:`lab.router`.
    :ivar system: system of the next network installs; `up` changes it in an existing lab.
    :ivar cache: folder that all labs share, with image, packages and programs.
    """

    name: str = "lab"
    hosts: int = 6
    subnet: IPv4Network = _SUBNET
    bmc_base: IPv4Address = _BMC_BASE
    bmc_port: int = 6230
    mirror_port: int = 8080
    install_limit: int = 2
    redfish_port: int = 0
    bios: int = 0
    uefi: int = 0
    redundant: bool = False
    own_kernel: bool = False
    routed: bool = False
    system: System = field(default=System.DEBIAN_13, compare=False)
    directory: Path = CHECKOUT / ".metalswarm" / "lab"
    cache: Path = _CACHE

    def __post_init__(self) -> None:
        problems = []
        if not NAME.fullmatch(self.name):
            problems.append(f"name {self.name!r}: a lower-case letter, then at most 7 letters or digits")
        if not 1 <= self.hosts <= min(200, self.subnet.num_addresses - _FIRST_HOST - 1):
            problems.append(f"hosts {self.hosts}: 1 to 200, and {self.subnet} must hold them from .{_FIRST_HOST} on")
        if not self.bmc_base.is_loopback:
            problems.append(f"bmc_base {self.bmc_base}: a loopback address (127.a.b.0)")
        problems += [f"{key} {port}: 1 to 65535" for key, port in self._ports() if not 1 <= port <= 65535]
        if self.bios + self.uefi > self.hosts:
            problems.append(f"bios {self.bios}, uefi {self.uefi}: together at most the number of hosts")
        if self.redundant and not self.emulated:
            problems.append("redundant: only with emulated machines (bios or uefi)")
        if self.routed and (self.emulated or self.hosts > _ROUTED_HOSTS):
            problems.append(f"routed: at most {_ROUTED_HOSTS} hosts, and no emulated machines")
        if self.install_limit < 1:
            problems.append(f"install_limit {self.install_limit}: at least 1")
        problems += [
            f"{key} {path}: an absolute path of letters, digits and /._+@:=,- (the BMC simulator quotes no others)"
            for key, path in (("directory", self.directory), ("cache", self.cache))
            if not path.is_absolute() or not _PATH.fullmatch(str(path))
        ]
        if problems:
            raise LabError("the lab's description is refused: " + "; ".join(problems))

    def _ports(self) -> tuple[tuple[str, int], ...]:
        redfish = (("redfish_port", self.redfish_port),) if self.redfish_port else ()
        return (("bmc_port", self.bmc_port), ("mirror_port", self.mirror_port), *redfish)

    @property
    def emulated(self) -> bool:
        """Return True if some hosts are emulated machines."""
        return self.bios + self.uefi > 0

    @property
    def machines(self) -> tuple[HostSpec, ...]:
        return tuple(self._machine(number) for number in range(1, self.hosts + 1))

    def machine(self, name: str) -> HostSpec:
        """Find a host by its name.

        :raises InputError: the lab has no host of this name.
        """
        for machine in self.machines:
            if machine.name == name:
                return machine
        raise InputError(
            [f"HOST = {name}: no such host in lab {self.name}; allowed: n1 to n{self.hosts}"],
            next_step="run the command again with one of the allowed names",
        )

    def _machine(self, number: int) -> HostSpec:
        name = f"n{number}"
        containers = self.hosts - self.bios - self.uefi
        firmware = [*[None] * containers, *[Firmware.BIOS] * self.bios, *[Firmware.UEFI] * self.uefi]
        digest = hashlib.sha256(f"{self.name}/{name}".encode()).digest()
        return HostSpec(
            name=name,
            address=self.subnet.network_address + _FIRST_HOST - 1 + number,
            bmc=self.bmc_base + number,
            bmc_port=self.bmc_port,
            mac="02:" + digest[:5].hex(":"),
            directory=self.directory / "hosts" / name,
            redfish_port=self.redfish_port,
            firmware=firmware[number - 1],
            redundant=self.redundant and number > containers,
            public=public_interface(number) if self.routed else None,
        )

    def interface_of(self, host: HostSpec) -> IPv4Interface:
        """Return the address of a host's network card."""
        if host.is_behind_nat:
            return _NAT_INTERFACE
        return host.public or IPv4Interface((host.address, self.subnet.prefixlen))

    def gateway_of(self, host: HostSpec) -> str:
        """Return a host's default gateway; empty unless the lab is routed."""
        return str(self.interface_of(host).network[1]) if self.routed else ""

    @property
    def interface(self) -> str:
        """Return the name of the lab's interface on this machine, which has the mirror's address."""
        return f"ms-{self.name}"

    @property
    def switch(self) -> str:
        """Return the name of the network namespace with the lab's bridge."""
        return f"ms-{self.name}-switch"

    @property
    def cgroup(self) -> str:
        return f"metalswarm-{self.name}"

    @property
    def mirror_address(self) -> IPv4Address:
        return self.subnet.network_address + 1

    @property
    def mirror_url(self) -> str:
        return f"http://{self.mirror_address}:{self.mirror_port}"

    @property
    def key(self) -> Path:
        """Return the file of the private SSH key for root on every host."""
        return self.directory / "keys" / "id_ed25519"

    @property
    def bmc_login(self) -> Path:
        """Return the file with "user:password" of all BMCs."""
        return self.directory / "keys" / "bmc-login"

    def to_dict(self) -> dict[str, str | int]:
        return {key: value if isinstance(value, int) else str(value) for key, value in asdict(self).items()}

    @classmethod
    def from_dict(cls, values: Mapping[str, str | int]) -> LabSpec:
        return cls(
            name=str(values["name"]),
            hosts=int(values["hosts"]),
            subnet=IPv4Network(values["subnet"]),
            bmc_base=IPv4Address(values["bmc_base"]),
            bmc_port=int(values["bmc_port"]),
            mirror_port=int(values["mirror_port"]),
            install_limit=int(values["install_limit"]),
            redfish_port=int(values.get("redfish_port", 0)),
            bios=int(values.get("bios", 0)),
            uefi=int(values.get("uefi", 0)),
            redundant=bool(values.get("redundant")),
            own_kernel=bool(values.get("own_kernel")),
            routed=bool(values.get("routed")),
            system=System(str(values.get("system", cls.system))),
            directory=Path(str(values["directory"])),
            cache=Path(str(values["cache"])),
        )


def lab_file(directory: Path) -> Path:
    return directory / "lab.json"


def read_lab(directory: Path) -> LabSpec | None:
    """Read the description of the lab in a folder; None for a folder without a lab.

    :raises LabError: the description cannot be read.
    """
    try:
        values = json.loads(lab_file(directory).read_text())
        # The folder may have been moved since.
        return replace(LabSpec.from_dict(values), directory=directory)
    except FileNotFoundError:
        return None
    except (ValueError, KeyError, TypeError) as broken:
        raise LabError(
            f"{lab_file(directory)} does not describe a lab",
            seen=f"{type(broken).__name__}: {broken}",
            next_step="remove that file, then `metalswarm lab down` with the options that the lab was made with",
        ) from broken


def write_lab(spec: LabSpec) -> None:
    """Write the lab's description into its folder, in one step."""
    spec.directory.mkdir(parents=True, exist_ok=True)
    new = lab_file(spec.directory).with_suffix(".new")
    new.write_text(json.dumps(spec.to_dict(), indent=2) + "\n")
    os.replace(new, lab_file(spec.directory))


def lab_names(folder: Path) -> tuple[str, ...]:
    """List the names of the labs in the subfolders of `folder`."""
    return tuple(sorted(file.parent.name for file in folder.glob(f"*/{lab_file(Path()).name}")))


def refuse_other_lab(stands: LabSpec, asked: LabSpec, *, next_step: str) -> None:
    """Compare an existing lab with the description that was asked for.

    :raises LabError: with each value that differs.
    """
    values = [(one.name, getattr(stands, one.name), getattr(asked, one.name)) for one in fields(LabSpec) if one.compare]
    other = [f"{name} {made} (asked for: {wanted})" for name, made, wanted in values if made != wanted]
    if other:
        raise LabError(
            f"another lab stands in {stands.directory}",
            seen=f"lab {stands.name} was made with " + ", ".join(other),
            next_step=next_step,
        )
