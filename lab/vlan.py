"""An interface of this machine in a tagged VLAN of a lab. A thread adds and removes the tags, so the kernel needs no
VLAN driver.
"""

import fcntl
import select
import socket
import struct
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from io import FileIO

from lab.network import BRIDGE
from lab.process import output
from lab.spec import LabSpec

# From linux/if_tun.h.
_TUNSETIFF, _IFF_TAP, _IFF_NO_PI = 0x400454CA, 0x0002, 0x1000
_ETHERTYPE_VLAN = 0x8100
_MACS = 12
"""Bytes before the tag."""
_LONGEST_FRAME = 2**16


@contextmanager
def vlan_interface(spec: LabSpec, vlan: int) -> Iterator[str]:
    """Give the name of an interface that exchanges only frames with this VLAN id. Its addresses end with it."""
    name, port = f"{spec.name}v{vlan}", f"{spec.name}t{vlan}"
    stop, stopped = socket.socketpair()
    with _tap(name) as plain, _tap(port) as trunk, stopped, ThreadPoolExecutor(1) as thread:
        output(["ip", "link", "set", port, "netns", spec.switch])
        output(["ip", "-netns", spec.switch, "link", "set", port, "master", BRIDGE, "up"])
        output(["ip", "link", "set", name, "up"])
        relay = thread.submit(_relay, plain, trunk, struct.pack("!HH", _ETHERTYPE_VLAN, vlan), stopped)
        with stop:
            yield name
        relay.result()


@contextmanager
def _tap(name: str) -> Iterator[FileIO]:
    with FileIO("/dev/net/tun", "r+") as tap:
        fcntl.ioctl(tap, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TAP | _IFF_NO_PI))
        yield tap


def _relay(plain: FileIO, trunk: FileIO, tag: bytes, stopped: socket.socket) -> None:
    while stopped not in (ready := select.select([plain, trunk, stopped], [], [])[0]):
        if plain in ready:
            frame = plain.read(_LONGEST_FRAME)
            trunk.write(frame[:_MACS] + tag + frame[_MACS:])
        if trunk in ready and (frame := trunk.read(_LONGEST_FRAME)).startswith(tag, _MACS):
            plain.write(frame[:_MACS] + frame[_MACS + len(tag) :])
