"""ISO images that BMCs show to their servers as a CD: how they are built, and how they are sent."""

from __future__ import annotations

import os
import re
import secrets
import shutil
import socket
import sys
import tempfile
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from metalswarm.netboot.server.command import run
from metalswarm.netboot.server.dnsmasq import SHIM
from metalswarm.netboot.server.signed import CD_GRUB
from metalswarm.netboot.server.task_archive import KERNEL_ARGUMENTS
from metalswarm.netboot.task import ARMED_SECONDS, MEDIUM_PREFIX, TEST_MEDIUM

__all__ = ["MEDIUM_PACKAGES", "build_medium", "build_test_medium", "send_medium"]

MEDIUM_PACKAGES = ("mtools", "xorriso")

_MENU = f"linux /kernel {KERNEL_ARGUMENTS}\ninitrd /ram /task\nboot\nexit 1\n"
_XORRISO = ("xorriso", "-as", "mkisofs", "-quiet", "-r", "-V", "METALSWARM")
_SECTOR, _MEGABYTE = 512, 2**20
_RANGE = re.compile(r"bytes=(\d{0,18})-(\d{0,18})")


def build_medium(folder: Path, host: str, archive: bytes) -> str:
    """Build the CD that starts a host's RAM system by UEFI. Return its file name, which is secret.

    :param folder: of the service.
    :param archive: the host's settings for the RAM system.
    """
    own, ram = folder / "media" / host, folder.parent / "ram"
    shutil.rmtree(own, ignore_errors=True)
    own.mkdir(mode=0o700, parents=True)
    with tempfile.TemporaryDirectory(dir=own) as work:
        tree, image = Path(work, "tree"), Path(work, "image")
        # Debian's GRUB finds its CD by .disk/info.
        files = {".disk/info": b"Metalswarm\n", "boot/grub/grub.cfg": _MENU.encode(), "task": archive}
        for name, content in files.items():
            (tree / name).parent.mkdir(parents=True, exist_ok=True)
            (tree / name).write_bytes(content)
        _add_loaders(tree, folder.parent / "loaders")
        run(*_XORRISO, "-e", "efi.img", "-no-emul-boot", "-o", image, tree, ram / "kernel", ram / "ram")
        return image.rename(own / f"{MEDIUM_PREFIX}{secrets.token_hex(16)}.iso").name


def _add_loaders(tree: Path, loaders: Path) -> None:
    """Add shim and GRUB as files, and as the FAT image that boots. shim's fbx64.efi would cause a boot loop."""
    boot, image = tree / "EFI/BOOT", tree / "efi.img"
    boot.mkdir(parents=True)
    shutil.copyfile(loaders / SHIM, boot / "BOOTX64.EFI")
    shutil.copyfile(loaders / CD_GRUB, boot / "grubx64.efi")
    megabytes = sum(file.stat().st_size for file in boot.iterdir()) // _MEGABYTE + 2
    run("mformat", "-i", image, "-C", "-T", str(megabytes * _MEGABYTE // _SECTOR), "-h", "64", "-s", "32", "::")
    run("mcopy", "-i", image, "-s", tree / "EFI", "::")


def build_test_medium(loaders: Path) -> None:
    """Build a CD that cannot boot. It shows whether a BMC can insert one, while its server is in service.

    :raises SystemExit: this host could not build one that boots.
    """
    if not (loaders / CD_GRUB).exists():
        sys.exit("`boot.method: media` needs Debian's signed boot loaders. Next: set `boot.host` to a host with Debian")
    if (loaders / TEST_MEDIUM).exists():
        return
    with tempfile.TemporaryDirectory(dir=loaders) as work:
        Path(work, "empty").write_bytes(bytes(4 * _MEGABYTE))
        run(*_XORRISO, "-o", f"{work}/image", f"{work}/empty")
        Path(work, "image").rename(loaders / TEST_MEDIUM)


def _asked_part(header: str, size: int) -> range | None:
    """Return the bytes that a `Range` header selects (RFC 9110, section 14). None for the whole file."""
    asked = _RANGE.fullmatch(header.strip())
    if asked is None or not any(asked.groups()):
        return None
    first, last = asked.groups()
    if not first:
        return range(max(0, size - int(last)), size)
    return range(int(first), min(size, int(last or size) + 1))


def send_medium(request: BaseHTTPRequestHandler, file: Path) -> None:
    """Answer GET or HEAD. Most BMCs read only the parts that their server asks for."""
    # Minutes pass between the insertion and the firmware's first read.
    request.connection.settimeout(ARMED_SECONDS)
    # Otherwise each small part waits for the delayed acknowledgement of its header.
    request.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with file.open("rb") as source:
        size = os.fstat(source.fileno()).st_size
        part = _asked_part(request.headers.get("Range", ""), size)
        if part is None:
            part = range(size)
            request.send_response(HTTPStatus.OK)
        elif part:
            request.send_response(HTTPStatus.PARTIAL_CONTENT)
            request.send_header("Content-Range", f"bytes {part[0]}-{part[-1]}/{size}")
        else:
            request.send_response(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)
            request.send_header("Content-Range", f"bytes */{size}")
        request.send_header("Accept-Ranges", "bytes")
        request.send_header("Content-Type", "application/octet-stream")
        request.send_header("Content-Length", str(len(part)))
        request.end_headers()
        if part and request.command == "GET":
            request.connection.sendfile(source, part.start, len(part))
