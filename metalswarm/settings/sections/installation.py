"""Resolved settings for the installation of operating systems. Needs the standard library only."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field, replace
from enum import StrEnum
from ipaddress import ip_address, ip_network

from metalswarm.settings.access import Access
from metalswarm.settings.sections.layout import StorageSpec
from metalswarm.settings.sections.requirements import DiskSpec

__all__ = ["LOOPBACK", "BootMethod", "BootSpec", "Dhcp", "InstallSpec", "Installer", "System"]

LOOPBACK = "lo"
"""Interface of a boot service that servers reach only through SSH."""


class BootMethod(StrEnum):
    """The start of an installation: by a network boot, by kexec over SSH, or from the BMC's virtual CD."""

    PXE = "pxe"
    SSH = "ssh"
    MEDIA = "media"


class Dhcp(StrEnum):
    """Share of the boot service in DHCP: beside another server, alone for known machines, or none."""

    PROXY = "proxy"
    FULL = "full"
    NONE = "none"


@dataclass(frozen=True)
class BootSpec:
    """A boot service of a stack.

    :ivar interface: network interface of the boot host to the machines.
    :ivar access: SSH login of the boot host. None runs the service on this workstation, as long as an update runs.
    :ivar subnet: network of the machines in CIDR. With it, they have the inventory's address without DHCP.
    :ivar gateway, dns: for the machines, with `subnet`; empty for none.
    :ivar media_url: where BMCs reach the service; empty for the address of `interface`.
    """

    interface: str
    access: Access | None = None
    dhcp: Dhcp = Dhcp.PROXY
    subnet: str = ""
    gateway: str = ""
    dns: tuple[str, ...] = ()
    method: BootMethod = BootMethod.PXE
    media_url: str = ""

    @property
    def place(self) -> str:
        """The boot host for messages."""
        return self.access.host if self.access else "this workstation"

    def serves(self, address: str) -> bool:
        """Return True if a server with this address is in the service's network."""
        return not self.subnet or ip_address(address) in ip_network(self.subnet)

    def describe(self) -> str:
        """Say what the service does, for a preview."""
        if self.method is BootMethod.SSH:
            way = "through SSH" if self.interface == LOOPBACK else f"on {self.interface}"
            return f"{self.place} builds a RAM system that servers start by kexec, and serves their images {way}"
        isolated = "; installed systems get no gateway" if self.subnet and not self.gateway else ""
        if self.method is BootMethod.MEDIA:
            where = f"at {self.media_url}" if self.media_url else f"on {self.interface}"
            return f"{self.place} serves virtual CDs {where}{isolated}"
        does = {
            Dhcp.PROXY: "adds the boot loader to your DHCP server's answers",
            Dhcp.FULL: "answers DHCP requests",
            Dhcp.NONE: "leaves DHCP to your server",
        }
        return (
            f"{self.place} gets dnsmasq, and {does[self.dhcp]} on {self.interface}, for known machines only{isolated}"
        )


class Installer(StrEnum):
    """Program of a distribution that installs it as an answer file says."""

    KICKSTART = "kickstart"
    AUTOINSTALL = "autoinstall"
    PRESEED = "preseed"


@dataclass(frozen=True)
class System:
    """System that the boot service installs: a disk image with cloud-init, or an installer with an answer file.

    :ivar url: of the image, or of the folder with the installer's kernel.
    :ivar digest: `sha256:` or `sha512:` with hexadecimal digits, or the URL of a list that the publisher keeps. Empty
        for an installer.
    :ivar installer: None for an image.
    :ivar iso: URL of the installation medium, for `autoinstall`.
    :ivar answers: template of the answer file.
    """

    url: str
    digest: str = ""
    installer: Installer | None = None
    iso: str = ""
    answers: str = ""

    @property
    def folder(self) -> str:
        """Name of its folder on the boot host. A list of digests is read once, so it keeps its image."""
        return hashlib.sha256(f"{self.url} {self.digest}".encode()).hexdigest()[:16]


@dataclass(frozen=True)
class InstallSpec:
    """System of a host.

    :ivar system: its name in the settings.
    :ivar disk: exactly one disk must fit.
    :ivar wipe: every disk that fits one of these is erased first.
    :ivar user_data: cloud-config of the user as YAML; empty for none.
    :ivar storage: replaces `disk`.
    """

    system: str
    disk: DiskSpec = field(default=DiskSpec())
    wipe: tuple[DiskSpec, ...] = ()
    user_data: str = ""
    storage: StorageSpec | None = None

    @property
    def spares_disks(self) -> bool:
        """True if the host may have other disks that keep their data."""
        return (self.storage is not None or self.disk != DiskSpec()) and DiskSpec() not in self.wipe

    def __str__(self) -> str:
        """Describe what an installation changes, as in "debian-13 on the only disk"."""
        kind = f"{self.disk.kind.value} disk" if self.disk.kind else "disk"
        where = f"the only {kind}" if replace(self.disk, kind=None) == DiskSpec() else f"the {self.disk}"
        erased = "all disks" if DiskSpec() in self.wipe else ", ".join(f"each {disk}" for disk in self.wipe)
        return f"{self.system} on {self.storage or where}" + (
            f", after {erased} {_is(erased)} erased" if erased else ""
        )


def _is(subject: str) -> str:
    return "are" if subject == "all disks" or ", " in subject else "is"
