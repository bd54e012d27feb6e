"""Task of the boot service for one machine, and names of its reports. Needs the standard library only."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from metalswarm.settings.sections.installation import System
from metalswarm.settings.sections.layout import NetworkSpec, StorageSpec
from metalswarm.settings.sections.requirements import DiskSpec

__all__ = ["ARMED_SECONDS", "LEASE_SECONDS", "MEDIUM_PREFIX", "PORT", "TEST_MEDIUM", "Event", "InstallTask"]

PORT = 8067
"""TCP port of scripts and images."""

ARMED_SECONDS = 3600.0
"""Seconds in which a machine must begin its task. A forgotten one must not erase it at some later network boot."""

LEASE_SECONDS = 60.0
"""Seconds for which a machine can still begin its task after the run that waits for it has ended."""

MEDIUM_PREFIX = "metalswarm-"
"""Begins the file name of each virtual CD."""

TEST_MEDIUM = f"{MEDIUM_PREFIX}test.iso"


class Event(StrEnum):
    """Report of an installation, in the order in which they come. Others in between tell its progress."""

    ARMED = "armed"
    BOOTED = "booted"
    STARTED = "started"
    WARNING = "warning"
    FAILED = "failed"
    INSTALLED = "installed"
    INSPECTED = "inspected"


@dataclass(frozen=True)
class InstallTask:
    """One installation or inspection of one machine. The boot service carries it out once.

    :ivar id: of this installation; no other has it.
    :ivar incarnation: of the host; empty for an inspection.
    :ivar macs: network cards that may boot. Without them, only the secret tells which machine it is.
    :ivar system: None to report the hardware and switch the machine off.
    :ivar disk: exactly one disk must fit; the image is written to it.
    :ivar wipe: all disks that fit one of these are erased first.
    :ivar secret: what the program has left in the machine's BMC, in hexadecimal digits. Without one, MAC, serial number
        and UUID identify the machine.
    :ivar secret_optional: they also identify a machine that cannot read the secret.
    :ivar user_data, network_config: documents for cloud-init.
    :ivar answers: answer file for an installer. `{url}`, `{mac}` and `{disk}` are not filled in yet.
    :ivar storage: replaces `disk`.
    :ivar data_root: where Docker's disk is mounted.
    :ivar network: replaces `network_config`.
    :ivar secret_from: how the machine gets the secret, for reports.
    :ivar ram_key: SSH host key of a RAM system that is started by kexec.
    :ivar image_url: of the boot service, if such a system fetches the image beside its tunnel.
    :ivar needs_netplan: other images would set up only a part of `network_config`.
    """

    id: str
    host: str
    macs: tuple[str, ...] = ()
    system: System | None = None
    disk: DiskSpec = field(default=DiskSpec())
    wipe: tuple[DiskSpec, ...] = ()
    serial: str = ""
    uuid: str = ""
    secret: str = ""
    user_data: str = ""
    network_config: str = ""
    answers: str = ""
    incarnation: str = ""
    storage: StorageSpec | None = None
    data_root: str = ""
    network: NetworkSpec | None = None
    secret_optional: bool = False
    secret_from: str = "its BMC"  # noqa: S105
    ram_key: str = ""
    image_url: str = ""
    needs_netplan: bool = False
