"""Preparation of a boot host: Debian packages, iPXE, the RAM system, and disk images. Each is made once."""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from importlib.resources import files
from pathlib import Path

from metalswarm.host.hardware import SCRIPT
from metalswarm.netboot.server.command import run
from metalswarm.netboot.server.fit import lacks
from metalswarm.netboot.server.image import FORMAT, DiskImage, read_image
from metalswarm.netboot.server.machine import Machine
from metalswarm.netboot.server.medium import MEDIUM_PACKAGES, build_test_medium
from metalswarm.netboot.server.packages import (
    FIRMWARE,
    LAYOUT,
    PACKAGES,
    fetch_layout_packages,
    fetch_microcode,
    fetch_packages,
    microcode_file,
)
from metalswarm.netboot.server.secure_boot import refuse_untrusted
from metalswarm.netboot.server.signed import fetch_signed_loaders
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.sections.installation import Installer, System

__all__ = ["prepare", "system_files"]

_PACKAGES = (
    "ca-certificates",
    "cpio",
    "curl",
    "dnsmasq-base",
    "fdisk",
    "grub-common",
    "iproute2",
    "kmod",
    "openssl",
    "qemu-utils",
    "xz-utils",
    "zstd",
)
_LOCK_SECONDS = 300
_APT = ("apt-get", "-qq", f"-oDPkg::Lock::Timeout={_LOCK_SECONDS}")


def prepare(root: Path, images: Path, *, media: bool = False) -> None:
    """Install and build what is missing in the folder.

    :param images: file with the wanted images as JSON.
    :param media: for virtual CDs too.
    """
    os.environ |= {"LC_ALL": "C", "DEBIAN_FRONTEND": "noninteractive"}
    for name in ("loaders", "ram", "images"):
        (root / name).mkdir(parents=True, exist_ok=True)
    with (root / "lock").open("w") as lock:
        # Other services of this host may be prepared at the same time.
        fcntl.flock(lock, fcntl.LOCK_EX)
        _update_lists()
        _install_packages((*_PACKAGES, *(MEDIUM_PACKAGES if media else ())))
        _fetch_loaders(root / "loaders")
        try:
            fetch_signed_loaders(root / "loaders")
        except SystemExit as error:
            _say(f"cannot fetch signed boot loaders, so servers may need Secure Boot off: {error}")
        if media:
            build_test_medium(root / "loaders")
        _build_ram_system(root / "ram")
        for data in json.loads(images.read_text()):
            _fetch_image(root / "images", decode(System, data))


def _update_lists() -> None:
    """Update apt's lists of packages. Its option for the lock does not cover them."""
    late = time.monotonic() + _LOCK_SECONDS
    while True:
        try:
            run(*_APT, "update")
            return
        except SystemExit as error:
            if "not get lock" not in str(error) or time.monotonic() > late:
                raise
        time.sleep(2)


def _install_packages(packages: tuple[str, ...]) -> None:
    shown = subprocess.run(
        ["dpkg-query", "--show", "--showformat", "${Package} ${db:Status-Status}\n", *packages],
        capture_output=True,
        text=True,
        check=False,
    ).stdout.splitlines()
    missing = [name for name in packages if f"{name} installed" not in shown]
    if missing:
        _say(f"installing {', '.join(missing)}")
        run(*_APT, "install", "--yes", "--no-install-recommends", *missing)


def _fetch_loaders(folder: Path) -> None:
    """Unpack iPXE. Its package is not installed, because it would add an entry to the host's own boot menu."""
    names = ("undionly.kpxe", "snponly.efi")
    if all((folder / name).exists() for name in names):
        return
    _say("fetching iPXE")
    with tempfile.TemporaryDirectory() as work:
        run("apt-get", "-qq", "-oAPT::Sandbox::User=root", "download", "ipxe", cwd=work)
        run("dpkg-deb", "--extract", str(next(Path(work).glob("ipxe_*.deb"))), work)
        for name in names:
            _replace(Path(work, "usr/lib/ipxe", name), folder / name)


def _build_ram_system(folder: Path) -> None:
    """Build the RAM system, and again when the kernel's package or the recipe is newer."""
    recipe = files("metalswarm.netboot").joinpath("ram")
    names = ("build.sh", "drivers.sh", "init.sh", "link.sh", "over_ssh.sh")
    texts = {name: recipe.joinpath(name).read_text() for name in names}
    texts["hardware.sh"] = SCRIPT
    # Only hosts whose apt has the component non-free-firmware know these.
    known = run("apt-cache", "pkgnames", "firmware-").split()
    firmware = [name for name in FIRMWARE if name in known]
    policy = run("apt-cache", "policy", "linux-image-amd64", "linux-image-generic")
    parts = [texts, firmware, re.findall(r"Candidate: (.+)", policy)]
    made_of = hashlib.sha256(json.dumps(parts).encode()).hexdigest()
    record = folder / "made-of"
    if record.exists() and record.read_text() == made_of:
        return
    _say("building the RAM system, about half a minute")
    with tempfile.TemporaryDirectory(dir=folder) as work:
        for name, text in texts.items():
            Path(work, name).write_text(text)
        run("sh", f"{work}/build.sh", f"{work}/out", *firmware)
        for part in Path(work, "out").iterdir():
            _replace(part, folder / part.name)
    record.write_text(made_of)


_FACTS = "image.json"


def _fetch_image(folder: Path, image: System) -> None:
    """Download an image, check it, and store it in the form that machines fetch."""
    ready = folder / image.folder
    if (ready / "disk.zst.sha512").exists():
        if not (ready / _FACTS).exists() or _read_facts(ready).format < FORMAT:
            with tempfile.TemporaryDirectory(dir=folder) as work:
                run("zstd", "-q", "-d", ready / "disk.zst", "-o", f"{work}/disk")
                _describe_image(Path(work, "disk"), ready)
        return
    _say(f"fetching {image.url}")
    with tempfile.TemporaryDirectory(dir=folder) as work:
        download, disk, stored = Path(work, "download"), Path(work, "disk.raw"), Path(work, "stored")
        _download(image.url, download)
        _check_digest(download, image)
        if unpack := _unpacker(download):
            run("sh", "-c", f'exec {unpack} <"$1" >"$2"', "sh", str(download), str(disk))
            disk.rename(download)
        kind = json.loads(run("qemu-img", "info", "--output=json", str(download)))["format"]
        _say(f"converting {image.url}")
        run("qemu-img", "convert", "-f", kind, "-O", "raw", str(download), str(disk))
        _check_disk(disk, image.url)
        download.unlink()
        stored.mkdir()
        _describe_image(disk, stored)
        run("zstd", "-q", "-T0", "-3", str(disk), "-o", str(stored / "disk.zst"))
        (stored / "disk.zst.sha512").write_text(_digest_of(stored / "disk.zst", "sha512"))
        stored.chmod(0o755)
        shutil.rmtree(ready, ignore_errors=True)
        stored.rename(ready)


def _read_facts(folder: Path) -> DiskImage:
    return decode(DiskImage, json.loads((folder / _FACTS).read_text()))


def _describe_image(disk: Path, folder: Path) -> None:
    shutil.rmtree(folder / "apt", ignore_errors=True)
    (folder / f"{LAYOUT}.sha512").unlink(missing_ok=True)  # an earlier version has fetched fewer packages
    new = folder / f".{_FACTS}.new"
    new.write_text(json.dumps(encode(read_image(disk, folder / "apt"))))
    new.replace(folder / _FACTS)


# Kernel and initial file system in the folder of an installer.
_KERNELS = {
    Installer.KICKSTART: ("images/pxeboot/vmlinuz", "images/pxeboot/initrd.img"),
    Installer.AUTOINSTALL: ("linux", "initrd"),
    Installer.PRESEED: ("linux", "initrd.gz"),
}
_FRESH_SECONDS = 3600.0
_fetching = threading.Lock()


def system_files(
    folder: Path,
    system: System,
    machine: Machine,
    say: Callable[[str], None],
    warn: Callable[[str], None],
    *,
    layout: bool = False,
) -> tuple[dict[str, str], DiskImage | None]:
    """Return the SHA-512 of the files that a machine needs, by name, and what the image will have with them.

    An installer is fetched again after an hour, because it fits only the packages that are published with it. Packages
    for an image are fetched when the first machine needs them.

    :param say: called before packages are fetched.
    :param warn: called if the system will lack an optional package.
    :param layout: the machine has `storage`.
    :raises SystemExit: a download failed, or the machine's firmware would not start the image.
    """
    here, image, names = folder / system.folder, None, ["kernel", "initrd"]
    with _fetching:
        if system.installer:
            for name, path in zip(names, _KERNELS[system.installer], strict=True):
                _refresh(here / name, f"{system.url}/{path}")
        elif (here / _FACTS).exists():
            image, names = _read_facts(here), ["disk.zst"]
            if machine.secure_boot is not None and image.efi_loader:
                refuse_untrusted(image.signers, machine.secure_boot)
            if missing := ", ".join(lacks(image.drivers, machine.drivers, machine.firmware)):
                say(f"the boot host fetches what the image lacks: {missing}")
                try:
                    image = replace(image, drivers=fetch_packages(here, image))
                except SystemExit as error:
                    why = f"the image lacks {missing}, and the boot host cannot fetch it; nothing was changed"
                    sys.exit(f"{why}: {error}\nNext: correct the apt sources of the boot host, or take another image")
                names.append(PACKAGES)
            if layout and image.release.id == "debian":
                fetch_layout_packages(here, image)
                names.append(LAYOUT)
            if microcode_file(machine) and image.root and image.release.id == "debian":
                try:
                    fetch_microcode(here, image, machine)
                    names.append(microcode_file(machine))
                except SystemExit as error:  # the system runs without it, and a mirror may have only `main`
                    warn(f"it gets no microcode, because the boot host cannot fetch it from non-free-firmware: {error}")
    files = {name: here / f"{name}.sha512" for name in names}
    return {name: file.read_text() for name, file in files.items() if file.exists()}, image


def _refresh(file: Path, url: str) -> None:
    digest = file.with_name(f"{file.name}.sha512")
    if digest.exists() and time.time() - digest.stat().st_mtime < _FRESH_SECONDS:
        return
    file.parent.mkdir(exist_ok=True)
    new = file.with_name(f".{file.name}.new")
    _download(url, new)
    new.chmod(0o644)
    new.replace(file)
    digest.write_text(_digest_of(file, "sha512"))


_CURL = ("curl", "--fail", "--silent", "--show-error", "--location", "--retry", "3", "--connect-timeout", "15")
_UNPACK = {b"\xfd7zXZ": "xz -d -T0", b"\x1f\x8b": "gzip -d", b"\x28\xb5\x2f\xfd": "zstd -d"}
_ISO = b"CD001"


def _unpacker(file: Path) -> str | None:
    """Return the command that unpacks a file; None if it is not compressed."""
    with file.open("rb") as content:
        begin = content.read(8)
    return next((command for mark, command in _UNPACK.items() if begin.startswith(mark)), None)


def _check_disk(disk: Path, url: str) -> None:
    """Refuse a file that would leave a server without a system.

    :raises SystemExit: it has no partition table, or is an installation medium.
    """
    with disk.open("rb") as content:
        begin = content.read(2**16)
    if begin[510:512] != b"\x55\xaa" or begin[2**15 + 1 :].startswith(_ISO):
        sys.exit(f"{url} is no image of a disk with a system; take one that is made for clouds, as qcow2 or raw")


def _download(url: str, file: Path) -> None:
    done = subprocess.run([*_CURL, "--output", str(file), url], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"cannot fetch {url}\n{done.stderr.strip()}\nIf this host has no internet, name a mirror in `systems`")


def _check_digest(file: Path, image: System) -> None:
    kind, _, wanted = image.digest.partition(":")
    if not kind.startswith("sha"):
        listing = file.with_name("digests")
        _download(image.digest, listing)
        kind, wanted = _published_digest(listing.read_text(), image.url.rpartition("/")[2], image.digest)
    found = _digest_of(file, kind)
    if found != wanted:
        sys.exit(f"{image.url} has a wrong digest: {found}, expected {wanted}; it was deleted")


_DIGEST = re.compile(r"\b(?:[0-9a-f]{128}|[0-9a-f]{64})\b")


def _published_digest(listing: str, name: str, source: str) -> tuple[str, str]:
    """Find a file in a list of digests, as sha256sum and BSD's sha256 write them.

    :param source: URL of the list. One that is named after the file is only for it, and may call it by its version.
    """
    beside = source.rpartition("/")[2].startswith(name)
    for line in listing.splitlines():
        digest = _DIGEST.search(line)
        if digest and (beside or name in re.split(r"[\s*()/]+", line)):
            return ("sha256" if len(digest[0]) == 64 else "sha512"), digest[0]
    sys.exit(f"{source} has no digest of {name}")


def _digest_of(file: Path, kind: str) -> str:
    with file.open("rb") as content:
        return hashlib.file_digest(content, kind).hexdigest()


def _replace(new: Path, path: Path) -> None:
    """Put a file into place in one step, so that a machine never fetches half of it."""
    part = path.with_name(f".{path.name}.new")
    shutil.copyfile(new, part)
    part.chmod(0o644)
    part.replace(path)


def _say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()
