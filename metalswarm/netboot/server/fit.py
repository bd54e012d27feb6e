"""Comparison of a disk image with the machine that it is for. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from fnmatch import fnmatchcase

from metalswarm.host.hardware import Disk, fitting
from metalswarm.netboot.server.image import DiskImage, Drivers
from metalswarm.netboot.server.machine import Driver, Machine
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.sections.layout import StorageSpec
from metalswarm.settings.sections.requirements import spell_size

__all__ = [
    "OTHER_BOOT_HOST",
    "choose_layout",
    "lacks",
    "missing_firmware",
    "refuse_cpu",
    "refuse_disk",
    "refuse_drivers",
    "refuse_firmware",
    "refuse_image",
    "refuse_mirror",
    "refuse_sectors",
    "refuse_small",
    "unstartable_mirror",
]

_SEED = 18 * 2**20
"""Room that install.sh takes at the end of the disk."""
_LAYOUT = 2**30
"""Room that layout.sh takes for boot partitions, the array's header and packages."""
_MBR_LIMIT = 2**32 * 512
# From this version on, Linux writes an array's block size into bytes that earlier versions require to be zero.
_NEW_ARRAYS = (6, 19)
OTHER_BOOT_HOST = (
    "set `boot.host` to a host with Debian 12, Debian 13 or Ubuntu 24.04, or take an image with a newer kernel"
)
_WILD = re.compile(r"[*?[]")
# Kernels of the RHEL family from release 10. Those of AlmaLinux's build for older CPUs end in `x86_64_v2`.
_NEEDS_V3 = re.compile(r"\.el[1-9]\d[^.]*\.x86_64$")
# These drivers carry traffic without their firmware, with fewer features.
_FIRMWARE_OPTIONAL = {"ice", "r8169", "tg3"}
# The image's kernel may ask for another version of a file than that of the RAM system.
_FIRMWARE_VERSION = re.compile(r"\d+(\.\d+)+[a-z]?")


def refuse_disk(image: DiskImage, disk: Disk, *, uefi: bool | None) -> None:
    """Refuse a disk on which the image would not boot.

    :param uefi: firmware mode of the machine; None if it has not told.
    :raises ValueError: with the difference and the next step.
    """
    what, needed = disk.describe(), max(image.size, image.end + _SEED)
    if disk.size < needed:
        raise _refusal(
            f"{what} is too small for the image, which needs {spell_size(needed)}", "choose another disk by `disk`"
        )
    if not image.gpt and disk.size > _MBR_LIMIT:
        raise _refusal(
            f"the image has an MBR, which ends at 2 TiB, and {what} is larger",
            "take an image with a GPT, or choose a smaller disk by `disk`",
        )
    if uefi and not image.uefi:
        raise _refusal(
            "the image has no EFI system partition, and this machine boots with UEFI",
            "take another image, or set `boot_mode: legacy` for the pool",
        )
    if uefi and not image.efi_loader:
        raise _refusal(
            "the image's EFI system partition has no EFI/BOOT/BOOTX64.EFI, and this machine boots with UEFI",
            "take an image for x86-64 that is made for clouds",
        )
    if uefi is False and not image.bios:
        raise _refusal(
            "the image has no boot loader for BIOS, and this machine boots with BIOS",
            "take another image, or set `boot_mode: uefi` for the pool",
        )


def refuse_sectors(image: DiskImage, machine: Machine, disks: Sequence[Disk], *, layout: bool) -> None:
    """Refuse system disks from whose sectors the machine would not boot.

    :param layout: the machine has `storage`, which makes its own partitions.
    :raises ValueError: with the reason and the next step.
    """
    sizes = {machine.sectors.get(disk.name, 512): disk for disk in disks}
    largest = max(sizes)
    if largest == 512:
        return
    what = f"{sizes[largest].describe()} has sectors of {largest} bytes"
    if machine.uefi is False:
        raise _refusal(f"{what}, from which BIOS cannot boot", "set `boot_mode: uefi` for the pool")
    if not layout:
        step = "with Debian, select the disk by `storage.system` instead of `disk`. Other systems need an answer file"
        raise _refusal(f"{what}, and the image's partitions are made for 512", step)
    if len(sizes) > 1:
        other = f"{sizes[min(sizes)].describe()} of {min(sizes)}"
        raise _refusal(f"{what}, and {other}", "choose two disks with equal sectors by `storage.system`")
    if image.root_block < largest:
        why = f"{what}, and the image's file system has smaller blocks"
        raise _refusal(why, "take another image, or choose other disks by `storage.system`")


def refuse_mirror(image: DiskImage, machine: Machine, storage: StorageSpec) -> None:
    """Refuse a mirror that the image's kernel would not assemble.

    :raises ValueError: with the reason and the next step.
    """
    if storage.has_mirror and (why := unstartable_mirror(machine.kernel, image.kernel)):
        raise _refusal(why, OTHER_BOOT_HOST)


def unstartable_mirror(ramdisk: str, image: str) -> str:
    """Return why the kernel of an image cannot start a mirror that the ramdisk's kernel makes; empty if it can."""
    if not _series(image) < _NEW_ARRAYS <= _series(ramdisk):
        return ""
    return (
        f"Linux before 6.19 cannot start a mirror that Linux {ramdisk} of the boot host's release makes, "
        f"and the image has {image or 'an unknown kernel'}"
    )


def _series(kernel: str) -> tuple[int, ...]:
    """Return the first two numbers of a kernel's release; none for an unknown one."""
    return tuple(int(number) for number in re.findall(r"\d+", kernel)[:2])


def choose_layout(storage: StorageSpec, disks: Sequence[Disk]) -> tuple[list[Disk], list[Disk]]:
    """Return the disks for the system and those for Docker. A disk that fits both is Docker's.

    :raises ValueError: the numbers differ from the settings.
    """
    data = fitting(storage.docker, disks) if storage.docker else []
    system = [disk for disk in fitting(storage.system, disks) if disk not in data]
    for key, wanted, found in (("docker", storage.docker, data), ("system", storage.system, system)):
        if wanted and not wanted.count.fits(len(found)):
            present = ", ".join(disk.describe() for disk in disks) or "no disk"
            why = f"{len(found)} disks fit `storage.{key}`, and {wanted.count.spell()} must"
            raise _refusal(why, f"correct the selector. Present: {present}")
    return system, data


def refuse_image(image: DiskImage, task: InstallTask) -> None:
    """Refuse an image that cannot have the task's `storage` or `network`.

    :raises ValueError: with the reason and the next step.
    """
    step = "take Debian's image, or an installer with an answer file"
    if task.storage and (image.release.id != "debian" or not image.root):
        raise _refusal("`storage` needs an image of Debian with its system on ext4", step)
    if task.needs_netplan and not image.netplan:
        why = "the running system's bond, VLAN or gateway outside its subnet needs an image with netplan"
        raise _refusal(why, "take Debian or Ubuntu as `system`, or write `network` in the pool's `user_data`")
    if task.network and not image.netplan:
        raise _refusal("`network` needs an image with netplan", step)


def refuse_cpu(image: DiskImage, machine: Machine) -> None:
    """Refuse an image whose programs the CPU cannot run.

    :raises ValueError: with the reason and the next step.
    """
    if machine.lacks_avx2 and _NEEDS_V3.search(image.kernel):
        why = f"the image (kernel {image.kernel}) needs a CPU of level x86-64-v3, and this machine's has no AVX2"
        raise _refusal(why, "take release 9, Debian or Ubuntu as `system`")


def refuse_small(image: DiskImage, disks: Iterable[Disk]) -> None:
    """Refuse disks that are too small for `storage`.

    :raises ValueError: with the sizes and the next step.
    """
    needed = image.root_size + _LAYOUT
    for disk in (disk for disk in disks if disk.size < needed):
        why = f"{disk.describe()} is too small for the system, which needs {spell_size(needed)}"
        raise _refusal(why, "choose other disks by `storage.system`")


def _refusal(why: str, next_step: str) -> ValueError:
    return ValueError(f"{why}; nothing was changed. Next: {next_step}")


def lacks(drivers: Drivers, wanted: Iterable[Driver], firmware: Iterable[str]) -> tuple[str, ...]:
    """List the drivers and firmware files that a system does not have. None if its drivers are not known."""
    if not drivers.aliases:
        return ()
    absent = [each.name for each in wanted if not _has(drivers, each)]
    return tuple(dict.fromkeys([*absent, *(name for name in firmware if name not in drivers.firmware)]))


def _has(drivers: Drivers, driver: Driver) -> bool:
    if driver.name in drivers.builtin:
        return True
    # Few of the tens of thousands of patterns begin like the alias, and only these are compared.
    near = (each for each in drivers.aliases if driver.alias.startswith(_WILD.split(each, maxsplit=1)[0]))
    return any(fnmatchcase(driver.alias, pattern) for pattern in near)


def refuse_drivers(drivers: Drivers, wanted: Iterable[Driver], devices: Iterable[str]) -> None:
    """Refuse a system that cannot use its own disks and network cards.

    :param devices: their names.
    :raises ValueError: with the missing drivers and the next step.
    """
    missing = lacks(drivers, [each for each in wanted if each.device in devices], ())
    if missing:
        raise _refusal(
            f"the image's kernel has no driver for this machine ({', '.join(missing)}), and its distribution has no "
            "package with one",
            "take a newer `system`, or an image with the driver",
        )


def missing_firmware(drivers: Drivers, machine: Machine, devices: Collection[str]) -> list[str]:
    """List the firmware files without which some of these disks and network cards do not work."""
    vital = {each.name for each in machine.drivers if each.device in devices} - _FIRMWARE_OPTIONAL
    spare = {file for _, file in machine.loaded} - {file for name, file in machine.loaded if name in vital}
    present = {_FIRMWARE_VERSION.sub("", file) for file in drivers.firmware}
    return [file for file in machine.firmware if file not in spare and _FIRMWARE_VERSION.sub("", file) not in present]


def refuse_firmware(drivers: Drivers, machine: Machine, devices: Collection[str]) -> None:
    """Refuse a system without the firmware of its own disks and network cards.

    A file whose driver was not reported counts as needed. A system whose drivers are not known is not refused.

    :param devices: their names.
    :raises ValueError: with the missing files and the next step.
    """
    missing = missing_firmware(drivers, machine, devices)
    if missing and drivers.aliases:
        raise _refusal(
            f"the image lacks firmware for this machine's network card or disk ({', '.join(missing)})",
            "take Debian or Ubuntu as `system`, an image with these files in /lib/firmware, or an installer with an "
            "answer file",
        )
