"""Hardware in which real servers differ, for emulated machines. A trait takes effect at the next start."""

from enum import StrEnum

from lab.spec import HostSpec


class Trait(StrEnum):
    NO_SERIAL_PORT = "no-serial-port"
    LARGE_SECTORS = "4kn"
    """The system disks have sectors of 4096 bytes."""
    BARE_CPU = "bare-cpu"
    """The CPU reports no hypervisor, so it needs microcode."""
    RAID_CONTROLLER = "raid-controller"
    """One more disk, behind a controller of a real server."""
    NO_LACP_FALLBACK = "no-lacp-fallback"
    """The switch forwards nothing for a redundant machine that does not speak LACP."""


def add_trait(host: HostSpec, trait: Trait) -> None:
    (host.machine_directory / f"{trait}.trait").touch()


def has_trait(host: HostSpec, trait: Trait) -> bool:
    return (host.machine_directory / f"{trait}.trait").exists()
