"""The refusals of an installation, found while the server still runs its old system."""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass, replace
from pathlib import Path

from metalswarm.netboot.server.answers import choose_disks, machine_script
from metalswarm.netboot.server.fit import choose_layout, lacks, missing_firmware
from metalswarm.netboot.server.image import Drivers, parse_drivers
from metalswarm.netboot.server.machine import Machine, parse_machine
from metalswarm.netboot.server.prepare import system_files
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.sections.layout import NetworkSpec

__all__ = ["Rehearsal", "rehearse"]

_WORKING_MEMORY = 256 * 2**20
"""For the kernel, and for the new system's dpkg."""


@dataclass(frozen=True)
class Rehearsal:
    """A question to the boot service.

    :ivar hardware: output of hardware.sh and drivers.sh on the running system.
    :ivar macs: cards that the RAM system needs. The first one has the address.
    :ivar memory: of the server, in bytes.
    """

    task: InstallTask
    hardware: str
    macs: tuple[str, ...]
    memory: int


def rehearse(root: Path, asked: Rehearsal, url: str) -> str:
    """Return a script that calls `fail` if the installation would be refused. It writes no disk.

    :param root: folder with the RAM system and the images.
    """
    ram, task, seen = root / "ram", asked.task, parse_machine(asked.hardware, asked.macs[0])
    machine = _as_in_ram_system(seen, (ram / "release").read_text().strip())
    if task.network and not _cards_are_known(task.network, seen):
        task = replace(task, network=NetworkSpec(task.network.mtu))
    system, images = asked.task.system, root / "images"
    assert system is not None
    try:
        drivers = parse_drivers(lambda name: (ram / name).read_bytes(), (ram / "firmware").read_text().splitlines())
        _refuse_unknown_devices(drivers, task, machine, asked.macs)
        digests, image = system_files(images, system, machine, _ignore, _ignore, layout=task.storage is not None)
        fetched = sum((images / system.folder / name).stat().st_size for name in digests)
        _refuse_little_memory(asked.memory, int((ram / "size").read_text()), fetched)
    except (SystemExit, ValueError) as why:
        return f"fail {shlex.quote(str(why))}\n"
    return machine_script(task, machine, url, digests, image, only_checks=True)


def _ignore(line: str) -> None:
    """Drop a line, because the installation itself reports progress and warnings."""


def _as_in_ram_system(machine: Machine, kernel: str) -> Machine:
    """Return the machine with the RAM system's kernel, its cards switched on, and no graphics or sound firmware."""
    drivers = {driver.name for driver in machine.drivers}
    loaded = tuple((name, file) for name, file in machine.loaded if name in drivers)
    return replace(machine, kernel=kernel, off=(), loaded=loaded, firmware=tuple(file for _, file in loaded))


def _cards_are_known(network: NetworkSpec, machine: Machine) -> bool:
    """Return False if only the RAM system can match the cards.

    A card that is off has no speed, and rescue systems keep the kernel's names.
    """
    selectors = [nics for nics in (network.nics, *(link.nics for link in network.links)) if nics]
    some_are_off = any(card.name in machine.off for card in machine.nics)
    are_numbered = any(re.fullmatch(r"eth\d+", card.name) for card in machine.nics)
    return not any((nics.speed and some_are_off) or (nics.name and are_numbered) for nics in selectors)


def _refuse_unknown_devices(drivers: Drivers, task: InstallTask, machine: Machine, macs: tuple[str, ...]) -> None:
    groups = choose_layout(task.storage, machine.disks) if task.storage else [[choose_disks(task, machine)[0]]]
    devices = [disk.name for group in groups for disk in group]
    devices += [machine.card, *(card.name for card in machine.nics if card.mac in macs)]
    if missing := ", ".join(lacks(drivers, (each for each in machine.drivers if each.device in devices), ())):
        raise ValueError(
            f"the RAM system has no driver for this machine's network card or disk ({missing}). "
            "Next: set `boot.host` to a host with a newer release of Debian or Ubuntu"
        )
    if missing := ", ".join(missing_firmware(drivers, machine, devices)):
        raise ValueError(
            f"the RAM system lacks firmware for this machine's network card or disk ({missing}). "
            "Next: add non-free-firmware to the apt sources of the boot host"
        )


def _refuse_little_memory(memory: int, unpacked: int, fetched: int) -> None:
    # The kernel gives its first file system at most half of the memory.
    needed = max(unpacked + fetched, 2 * unpacked) + _WORKING_MEMORY
    if memory < needed:
        raise ValueError(
            f"the RAM system and the image need {needed >> 20} MiB of memory, and this machine has {memory >> 20} MiB. "
            "Next: take a smaller image as `system`"
        )
