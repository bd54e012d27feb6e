"""DHCP requests at a network interface: which cards ask, and how far their boot has come.

They are read before the boot host's firewall, and in every mode of the service.
"""

from __future__ import annotations

import ctypes
import json
import socket
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path

from metalswarm.settings.codec import encode

__all__ = ["DhcpRequest", "Sender", "listen", "parse_request", "record_requests"]

_IPV4 = 0x0800
_ATTACH_FILTER = 26
# struct sock_filter: UDP to port 67, behind an IPv4 header of any length.
_TO_DHCP_SERVERS = (
    (0x30, 0, 0, 9),  # load the protocol
    (0x15, 0, 4, 17),  # UDP
    (0xB1, 0, 0, 0),  # load the length of the header
    (0x48, 0, 0, 2),  # load the port
    (0x15, 0, 1, 67),
    (0x06, 0, 0, 0xFFFF),  # accept
    (0x06, 0, 0, 0),
)
_MOST_CARDS = 1000

_DISCOVER, _REQUEST = 1, 3
_TYPE, _VENDOR, _ARCHITECTURE, _IPXE = 53, 60, 93, 175
# UEFI on arm64, booting by PXE and by HTTP.
_ARM64 = (11, 19)


class Sender(StrEnum):
    """Program that asks for an address."""

    FIRMWARE = "firmware"
    LOADER = "boot loader"
    SYSTEM = "system"


@dataclass(frozen=True)
class DhcpRequest:
    """Last request of a network card.

    :ivar offered: a DHCP server has offered an address, and the card asks for that one.
    :ivar time: of this request, in seconds since 1970.
    :ivar since: of the first such request in a row.
    :ivar arm64: the firmware has named this architecture, in this request or before its system started.
    """

    mac: str
    sender: Sender
    offered: bool
    time: float = 0.0
    since: float = 0.0
    arm64: bool = False


def parse_request(packet: bytes) -> DhcpRequest | None:
    """Parse an IPv4 packet to port 67 (RFC 2131). None if it does not ask for an address."""
    message = packet[(packet[0] & 0x0F) * 4 + 8 :]
    if len(message) < 240 or message[:3] != b"\x01\x01\x06":
        return None
    options = dict(_options(message[240:]))
    kind = options.get(_TYPE, b"\0")[0]
    if kind not in (_DISCOVER, _REQUEST):
        return None
    is_firmware = options.get(_VENDOR, b"").startswith((b"PXEClient", b"HTTPClient"))
    sender = Sender.LOADER if _IPXE in options else Sender.FIRMWARE if is_firmware else Sender.SYSTEM
    arm64 = int.from_bytes(options.get(_ARCHITECTURE, b"")[:2]) in _ARM64
    return DhcpRequest(message[28:34].hex(":"), sender, kind == _REQUEST, arm64=arm64)


def _options(data: bytes) -> Iterator[tuple[int, bytes]]:
    at = 0
    while at + 1 < len(data) and data[at] != 255:
        if data[at] == 0:
            at += 1
            continue
        end = at + 2 + data[at + 1]
        yield data[at], data[at + 2 : end] or b"\0"
        at = end


def listen(interface: str) -> socket.socket:
    """Return a socket that receives the DHCP requests at an interface, and no other packet."""
    listener = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0)
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in _TO_DHCP_SERVERS))
    described = struct.pack("HP", len(_TO_DHCP_SERVERS), ctypes.addressof(program))
    listener.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, described)
    listener.bind((interface, _IPV4))
    return listener


def record_requests(listener: socket.socket, file: Path) -> None:
    """Keep the last request of each card in a file, a JSON object in each line. Does not return."""
    known: dict[str, DhcpRequest] = {}
    while True:
        try:
            request = parse_request(listener.recv(4096))
        except OSError:  # told once when the interface goes down
            continue
        if request is None:
            continue
        now, before = round(time.time(), 1), known.pop(request.mac, None)
        if before and request.sender is Sender.SYSTEM:
            request = replace(request, arm64=before.arm64)
        same = before is not None and (before.sender, before.offered) == (request.sender, request.offered)
        known[request.mac] = replace(request, time=now, since=before.since if before and same else now)
        for mac in [*known][:-_MOST_CARDS]:
            del known[mac]
        new = file.with_suffix(".new")
        new.write_text("".join(json.dumps(encode(each)) + "\n" for each in known.values()))
        new.replace(file)
