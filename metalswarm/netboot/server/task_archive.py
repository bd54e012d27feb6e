"""The archive that is appended to a RAM system which gets nothing from DHCP or a boot loader. No I/O."""

from __future__ import annotations

import gzip
import shlex
import stat
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath

__all__ = ["KERNEL_ARGUMENTS", "RamLink", "task_archive"]

KERNEL_ARGUMENTS = "scsi_mod.scan=sync console=tty0 console=ttyS0,115200 panic=30 quiet"


@dataclass(frozen=True)
class RamLink:
    """The static network of the RAM system.

    :ivar macs: cards that are tried one after the other.
    :ivar address: with its prefix length.
    :ivar gateway: may be outside the address's network.
    :ivar lacp: the card is put into an LACP bond, together with `members`.
    :ivar vlan, mtu: 0 for untagged, and for the card's default.
    """

    macs: tuple[str, ...]
    address: str
    gateway: str = ""
    vlan: int = 0
    lacp: bool = False
    members: tuple[str, ...] = ()
    mtu: int = 0


def task_archive(url: str, secret: str, link: RamLink, files: Mapping[str, str] | None = None) -> bytes:
    """Return the bytes to append to the file `ram`. The kernel unpacks both.

    :param url: of the boot service.
    :param files: further texts by their path, without its first slash. Only root can read and run them.
    """
    values = {
        "url": url,
        "secret": secret,
        "macs": " ".join(link.macs),
        "address": link.address,
        "gateway": link.gateway,
        "vlan": str(link.vlan or ""),
        "lacp": "yes" if link.lacp else "",
        "members": " ".join(link.members),
        "mtu": str(link.mtu or ""),
    }
    settings = "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())
    texts = {"task/settings": settings, **(files or {})}
    folders = sorted({str(parent) for path in texts for parent in PurePosixPath(path).parents} - {"."})
    entries = [_entry(folder, stat.S_IFDIR | 0o755) for folder in folders]
    entries += [_entry(path, stat.S_IFREG | 0o700, text.encode()) for path, text in texts.items()]
    return gzip.compress(b"".join([*entries, _entry("TRAILER!!!", 0)]), mtime=0)


def _entry(path: str, mode: int, content: bytes = b"") -> bytes:
    """Return a member in cpio's format `newc`. Source: the kernel's "initramfs buffer format"."""
    name = path.encode() + b"\0"
    # Inode, mode, user, group, links, time, size, four device numbers, length of the name, checksum.
    numbers = (0, mode, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(name), 0)
    header = b"070701" + b"".join(b"%08x" % number for number in numbers) + name
    return b"".join(part + bytes(-len(part) % 4) for part in (header, content))
