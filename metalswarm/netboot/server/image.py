"""Disk images, read without mounting them: size, partition table, names, and the drivers of their kernel."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from metalswarm.netboot.server.secure_boot import read_signers

__all__ = ["FORMAT", "DiskImage", "Drivers", "Release", "parse_drivers", "read_drivers", "read_image"]

FORMAT = 4

_SECTOR = 512
_BOOT_CODE = 440
"""Bytes before the partition table, where firmware without UEFI finds a boot loader."""
_ESP = ("c12a7328-f81f-11d2-ba4b-00a0c93ec93b", "ef")
"""Type of an EFI system partition, in a GPT and in an MBR."""


@dataclass(frozen=True)
class Drivers:
    """Drivers of a kernel.

    :ivar aliases: patterns over the devices that they drive, as in modules.alias.
    :ivar builtin: names of the drivers that are no modules.
    :ivar firmware: files below /lib/firmware, without the ending of their compression.
    """

    aliases: tuple[str, ...] = ()
    builtin: tuple[str, ...] = ()
    firmware: tuple[str, ...] = ()


@dataclass(frozen=True)
class Release:
    """Distribution of an image, and where it gets its packages.

    :ivar id: as in os-release ("debian").
    :ivar codename: as in os-release ("trixie").
    :ivar mirror: URL; empty if the image names none.
    """

    id: str = ""
    codename: str = ""
    mirror: str = ""


@dataclass(frozen=True)
class DiskImage:
    """Properties of a disk image that decide where it boots.

    :ivar size: bytes.
    :ivar end: first byte after the last partition.
    :ivar gpt: its partition table is a GPT, not an MBR.
    :ivar bios, uefi: it has a boot loader for this firmware mode.
    :ivar names: UUIDs of its disk, partitions and file systems, and labels of its file systems.
    :ivar root: number of the partition with the system; 0 if packages cannot be added there, because it is no ext4.
    :ivar drivers: empty if they are not known.
    :ivar root_start, root_size: of that partition, in bytes.
    :ivar netplan: it has netplan, without which cloud-init silently creates no bond or VLAN.
    :ivar format: of this description. One with a lower number lacks fields.
    :ivar kernel: release of the kernel that boots, as `uname -r` shows it; empty if it is not known.
    :ivar root_block: block size of the root file system.
    :ivar efi_loader: its EFI system partition has the loader that a boot entry starts.
    :ivar signers: names in the signatures of that loader.
    """

    size: int
    end: int
    gpt: bool
    bios: bool
    uefi: bool
    names: tuple[str, ...] = ()
    root: int = 0
    release: Release = Release()
    drivers: Drivers = Drivers()
    root_start: int = 0
    root_size: int = 0
    netplan: bool = False
    format: int = 1
    kernel: str = ""
    root_block: int = 4096
    efi_loader: bool = True
    signers: tuple[str, ...] = ()


def read_image(disk: Path, apt: Path) -> DiskImage:
    """Read a raw image.

    :param apt: gets the image's list of packages and the keys of its distribution, if that uses apt.
    :raises SystemExit: it has no partition table.
    """
    shown = subprocess.run(["sfdisk", "--json", disk], capture_output=True, text=True, check=False)
    if shown.returncode:
        sys.exit(f"the image has no partition table: {shown.stderr.strip()}")
    table = json.loads(shown.stdout)["partitiontable"]
    partitions = table.get("partitions", [])
    with disk.open("rb") as content:
        code = content.read(_BOOT_CODE)
    files = _Files(disk)
    place = next((place for place in files.places() if files.read(f"{place}/etc/os-release")), "")
    number = re.search(r",(?:gpt|msdos)(\d+)\)$", place)
    root = next((each for each in partitions if number and _number(each) == int(number[1])), None)
    kernel = _newest_kernel(files, place) if place else ""
    names = [table["id"].removeprefix("0x"), *(name for each in partitions for name in _names(disk, each, table["id"]))]
    esp = next((each for each in partitions if each["type"].lower() in _ESP), None)
    loader = files.read(f"(loop0,{_number(esp)})/efi/boot/bootx64.efi") if esp else b""
    file_system = _probe(disk, root) if root else ""
    block = re.search(r"^BLOCK_SIZE=(\d+)$", file_system, re.MULTILINE)
    return DiskImage(
        size=disk.stat().st_size,
        end=max((each["start"] + each["size"] for each in partitions), default=0) * _SECTOR,
        gpt=table["label"] == "gpt",
        bios=any(code),
        uefi=esp is not None,
        names=tuple(dict.fromkeys(names)),
        root=_number(root) if root and "TYPE=ext4" in file_system else 0,
        release=_read_release(files, place, apt) if place else Release(),
        drivers=_drivers_of(files, place, kernel) if place else Drivers(),
        root_start=root["start"] * _SECTOR if root else 0,
        root_size=root["size"] * _SECTOR if root else 0,
        netplan=bool(place) and "netplan" in files.list(f"{place}/usr/sbin"),
        format=FORMAT,
        kernel=kernel,
        root_block=int(block[1]) if block else 0,
        efi_loader=bool(loader),
        signers=read_signers(loader),
    )


def _names(disk: Path, partition: dict[str, int | str], id_: str) -> Iterator[str]:
    """Name a partition and its file system, as the other parts of the image refer to them."""
    yield str(partition.get("uuid", f"{id_.removeprefix('0x')}-{_number(partition):02x}")).lower()
    for name in re.findall(r"^(?:UUID|LABEL)=(.+)$", _probe(disk, partition), re.MULTILINE):
        # blkid quotes for a shell.
        yield re.sub(r"\\(.)", r"\1", name)


def _number(partition: dict[str, int | str]) -> int:
    return int(re.findall(r"\d+$", str(partition["node"]))[0])


def _probe(disk: Path, partition: dict[str, int | str]) -> str:
    """Return what blkid tells of a partition's file system; nothing if it has none."""
    start, size = (int(partition[key]) * _SECTOR for key in ("start", "size"))
    place = ["--probe", "--offset", str(start), "--size", str(size)]
    return subprocess.run(
        ["blkid", *place, "-o", "export", disk], capture_output=True, text=True, errors="replace", check=False
    ).stdout


class _Files:
    """Files of an image. GRUB reads every file system that a system can boot from, without the kernel's help."""

    def __init__(self, disk: Path) -> None:
        self._disk = disk

    def _run(self, *command: str) -> bytes:
        return subprocess.run(["grub-fstest", self._disk, *command], capture_output=True, check=False).stdout

    def places(self) -> list[str]:
        """List the partitions and logical volumes."""
        return [
            name for name in self._run("ls").decode(errors="replace").split() if "," in name or name.startswith("(lvm/")
        ]

    def list(self, folder: str) -> list[str]:
        """List the names in a folder; those of folders end with a slash."""
        return self._run("ls", f"{folder}/").decode(errors="replace").split()

    def read(self, path: str) -> bytes:
        """Return the content of a file; nothing of a missing one."""
        with tempfile.NamedTemporaryFile() as copy:
            self._run("cp", path, copy.name)
            return Path(copy.name).read_bytes()

    def below(self, folder: str, start: str = "") -> Iterator[str]:
        """List the files in a folder and in those below it."""
        for name in self.list(f"{folder}/{start}".rstrip("/")):
            if name.endswith("/"):
                yield from self.below(folder, f"{start}{name}")
            else:
                yield start + name


def _newest_kernel(files: _Files, place: str) -> str:
    """Name the newest kernel, which boots."""
    kernels = [name.rstrip("/") for name in files.list(f"{place}/lib/modules") if name[0].isdigit()]
    return max(kernels, key=_version, default="")


def _drivers_of(files: _Files, place: str, kernel: str) -> Drivers:
    folder = f"{place}/lib/modules/{kernel}"
    return parse_drivers(lambda name: files.read(f"{folder}/{name}"), files.below(f"{place}/lib/firmware"))


def read_drivers(root: Path) -> Drivers:
    """Read the drivers of unpacked packages, after depmod."""
    kernels = [path.name for path in (root / "lib/modules").glob("[0-9]*")]
    folder, firmware = root / "lib/modules" / max(kernels, key=_version, default=""), root / "lib/firmware"
    names = (str(path.relative_to(firmware)) for path in firmware.rglob("*"))
    return parse_drivers(lambda name: (folder / name).read_bytes() if (folder / name).exists() else b"", names)


def _version(name: str) -> list[tuple[int, str]]:
    """Order names of kernels like GRUB's menu."""
    return [(int(part), "") if part.isdigit() else (0, part) for part in re.split(r"(\d+)", name)]


def parse_drivers(read: Callable[[str], bytes], firmware: Iterable[str]) -> Drivers:
    """Parse the files that depmod writes.

    :param read: returns the content of one; nothing of a missing one.
    """
    patterns = [
        line.split()[1]
        for line in read("modules.alias").decode(errors="replace").splitlines()
        if line.startswith("alias ")
    ]
    patterns += re.findall(r"\.alias=([^\0]+)", read("modules.builtin.modinfo").decode(errors="replace"))
    return Drivers(
        tuple(patterns),
        tuple(
            Path(line).stem.replace("-", "_") for line in read("modules.builtin").decode(errors="replace").splitlines()
        ),
        tuple(sorted({re.sub(r"\.(xz|zst)$", "", name) for name in firmware})),
    )


def _read_release(files: _Files, place: str, apt: Path) -> Release:
    facts = dict(
        re.findall(
            r'^(ID|VERSION_CODENAME)="?([^"\n]*)', files.read(f"{place}/etc/os-release").decode(errors="replace"), re.M
        )
    )
    id_ = facts.get("ID", "")
    status = files.read(f"{place}/var/lib/dpkg/status")
    if not status:
        return Release(id_, facts.get("VERSION_CODENAME", ""))
    apt.mkdir()
    (apt / "status").write_bytes(status)
    (apt / "keys.gpg").write_bytes(files.read(f"{place}/usr/share/keyrings/{id_}-archive-keyring.gpg"))
    places = ["sources.list", *files.below(f"{place}/etc/apt", "sources.list.d/"), "mirrors/debian.list"]
    sources = "\n".join(files.read(f"{place}/etc/apt/{name}").decode(errors="replace") for name in places)
    mirror = re.search(rf"^[^#\n]*?(https?://\S+/{re.escape(id_)})/?(?=\s|$)", sources, re.MULTILINE)
    return Release(id_, facts.get("VERSION_CODENAME", ""), mirror[1] if mirror else "")
