"""Packages that an image needs on real servers: a kernel with all drivers, firmware, microcode, and mdadm."""

from __future__ import annotations

import hashlib
import json
import sys
import tarfile
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from metalswarm.netboot.server.command import run
from metalswarm.netboot.server.image import DiskImage, Drivers, Release, read_drivers
from metalswarm.netboot.server.machine import Machine
from metalswarm.settings.codec import decode, encode

__all__ = [
    "FIRMWARE",
    "LAYOUT",
    "PACKAGES",
    "choose_sources",
    "fetch_layout_packages",
    "fetch_microcode",
    "fetch_packages",
    "microcode_file",
    "own_apt",
]

PACKAGES = "packages.tar"
"""File with the packages in the folder of an image."""
LAYOUT = "layout.tar"
"""File with the packages that `storage` needs, and the image lacks."""
_FOR_LAYOUT = (
    "e2fsprogs",
    "efibootmgr",
    "fdisk",
    "grub-efi-amd64-signed",
    "grub-pc-bin",
    "grub2-common",
    "mdadm",
    "shim-signed",
)

FIRMWARE = tuple(
    f"firmware-{name}"
    for name in (
        "bnx2",
        "bnx2x",
        "cavium",
        "intel-misc",
        "linux-free",
        "misc-nonfree",
        "myricom",
        "netronome",
        "netxen",
        "qlogic",
        "realtek",
    )
)
"""Debian's packages with firmware of disk controllers and wired network cards. Ubuntu's kernel depends on its own."""

_KERNELS = {"debian": "linux-image-amd64", "ubuntu": "linux-image-generic"}
_MICROCODE = {"AuthenticAMD": "amd64-microcode", "GenuineIntel": "intel-microcode"}
_RETRY_SECONDS = 300
_failures: dict[Path, tuple[float, str]] = {}
_COMPONENTS = {"debian": "main non-free-firmware", "ubuntu": "main restricted"}


def fetch_packages(folder: Path, image: DiskImage) -> Drivers:
    """Fetch what the image lacks of its distribution's kernel and firmware, once.

    :param folder: of the image; gets :data:`PACKAGES` and its digest, if there are such packages.
    :returns: the drivers that the image has with them.
    :raises SystemExit: apt failed.
    """
    record = folder / "packages.json"
    if not record.exists():
        added = _fetch(folder, image.release) if image.root and image.release.id in _KERNELS else Drivers()
        record.write_text(json.dumps(encode(added)))
    added = decode(Drivers, json.loads(record.read_text()))
    # Only a whole kernel lists its built-in drivers. If Ubuntu's image has the newest one, apt adds only extra modules.
    kept = () if added.builtin else image.drivers.aliases
    return Drivers(
        (*kept, *added.aliases),
        added.builtin or image.drivers.builtin,
        (*image.drivers.firmware, *added.firmware),
    )


def fetch_layout_packages(folder: Path, image: DiskImage) -> None:
    """Fetch :data:`LAYOUT` with its digest into the folder of an image, once.

    :raises SystemExit: apt failed.
    """
    _fetch_once(folder / LAYOUT, image.release, _FOR_LAYOUT)


def microcode_file(machine: Machine) -> str:
    """Name the file with a machine's microcode package in the folder of an image; empty if it needs none."""
    return f"{_MICROCODE[machine.microcode]}.tar" if machine.microcode in _MICROCODE else ""


def fetch_microcode(folder: Path, image: DiskImage, machine: Machine) -> None:
    """Fetch :func:`microcode_file` with its digest into the folder of an image, once.

    :raises SystemExit: apt failed, now or a moment ago. A whole rack would wait for the same mirror.
    """
    file = folder / microcode_file(machine)
    failed_at, why = _failures.get(file, (0.0, ""))
    if why and time.monotonic() - failed_at < _RETRY_SECONDS:
        sys.exit(why)
    try:
        _fetch_once(file, image.release, [_MICROCODE[machine.microcode]])
    except SystemExit as error:
        _failures[file] = (time.monotonic(), str(error))
        raise


def _fetch_once(file: Path, release: Release, wanted: Sequence[str]) -> None:
    if not file.with_name(f"{file.name}.sha512").exists():
        with tempfile.TemporaryDirectory(dir=file.parent) as work:
            options = _image_apt(Path(work), file.parent, release)
            _store(_download(Path(work), [*options, "--no-upgrade"], wanted), file)


def own_apt(work: Path, release: Release, keys: Path, status: Path) -> list[str]:
    """Fetch the package lists of a release into a folder, and return the options with which apt uses them.

    :param status: list of the packages that count as installed.
    """
    for part in ("lists/partial", "archives/partial"):
        (work / part).mkdir(parents=True, exist_ok=True)
    form = f"deb [arch=amd64 signed-by={keys}] {{}} {{}} {_COMPONENTS[release.id]}\n"
    shown = run("apt-get", "indextargets", "--format", _TARGETS, "Created-By: Packages")
    (work / "sources.list").write_text("".join(form.format(*source) for source in choose_sources(shown, release)))
    options = [
        f"-oDir::Etc::SourceList={work}/sources.list",
        "-oDir::Etc::SourceParts=/dev/null",
        f"-oDir::State::Lists={work}/lists",
        f"-oDir::State::Status={status}",
        f"-oDir::Cache={work}",
        "-oAPT::Sandbox::User=root",
        "-oDebug::NoLocking=1",
    ]
    run("apt-get", "-qq", *options, "update")
    return options


def _image_apt(work: Path, folder: Path, release: Release) -> list[str]:
    # The image's own list of packages, so that apt fetches only what is missing there.
    return own_apt(work, release, folder / "apt/keys.gpg", folder / "apt/status")


def _download(work: Path, options: Sequence[str], wanted: Sequence[str]) -> list[Path]:
    run("apt-get", "-qq", *options, "--yes", "--download-only", "--no-install-recommends", "install", *wanted)
    return sorted((work / "archives").glob("*.deb"))


def _store(packages: Sequence[Path], target: Path) -> None:
    """Write packages as one archive, and then its digest."""
    new = target.with_name(f".{target.name}.new")
    with tarfile.open(new, "w") as archive:
        for package in packages:
            archive.add(package, package.name)
    with new.open("rb") as content:
        digest = hashlib.file_digest(content, "sha512").hexdigest()
    new.chmod(0o644)
    new.replace(target)
    target.with_name(f"{target.name}.sha512").write_text(digest)


def _fetch(folder: Path, release: Release) -> Drivers:
    with tempfile.TemporaryDirectory(dir=folder) as name:
        work = Path(name)
        options = _image_apt(work, folder, release)
        known = run("apt-cache", *options, "pkgnames", "firmware-").split()
        packages = _download(work, options, [_KERNELS[release.id], *(name for name in FIRMWARE if name in known)])
        if not packages:
            return Drivers()
        (work / "root/usr/lib").mkdir(parents=True)
        (work / "root/lib").symlink_to("usr/lib")
        for package in packages:
            unpack = 'dpkg-deb --fsys-tarfile "$1" | tar -x --keep-directory-symlink -C "$2"'
            run("sh", "-c", unpack, "sh", str(package), str(work / "root"))
        for kernel in (work / "root/lib/modules").glob("*"):
            run("depmod", "-b", str(work / "root"), kernel.name)
        _store(packages, folder / PACKAGES)
        return read_drivers(work / "root")


_TARGETS = "$(ORIGIN)|$(COMPONENT)|$(REPO_URI)|$(CODENAME)"


def choose_sources(targets: str, release: Release) -> list[tuple[str, str]]:
    """Return URLs and suites with the packages of a release: those of this host, else those of the image.

    :param targets: what `apt-get indextargets` shows of this host's sources. They have the other releases too.
    :raises SystemExit: neither names a source of the distribution.
    """
    rows = [line.split("|") for line in targets.splitlines() if line.count("|") == 3]
    own = [(uri, suite) for origin, part, uri, suite in rows if origin.lower() == release.id and part == "main"]
    moved = [(uri, "-".join([release.codename, *suite.split("-")[1:]])) for uri, suite in own]
    if not moved and not release.mirror:
        sys.exit(f"neither apt on the boot host nor the image names a mirror of {release.id}")
    return moved or [(release.mirror, release.codename), (release.mirror, f"{release.codename}-updates")]
