"""Disks and cables of a redundant machine, which can be pulled while it runs or is off."""

import json
import os
import socket
from enum import StrEnum
from pathlib import Path
from typing import Any

from lab.machine.traits import Trait, has_trait
from lab.process import output
from lab.spec import HostSpec, LabError, LabSpec
from lab.switch import port_of

MONITOR = "monitor"
"""QEMU's second QMP socket, in the machine's directory."""

_DISK_SIZE = 4 * 2**30


class Part(StrEnum):
    DISK_1 = "disk-1"
    DISK_2 = "disk-2"
    DATA = "data"
    CABLE_1 = "cable-1"
    CABLE_2 = "cable-2"

    @property
    def number(self) -> int:
        return int(self[-1])


def _mark(host: HostSpec, part: Part) -> Path:
    return host.machine_directory / f"{part}.pulled"


def is_pulled(host: HostSpec, part: Part) -> bool:
    return _mark(host, part).exists()


def disk_drive(host: HostSpec, part: Part) -> str:
    """Return QEMU's description of a system disk's file. A missing file is created empty."""
    file = host.machine_directory / f"{part}.raw"
    if not file.exists():
        with file.open("wb") as content:
            content.truncate(_DISK_SIZE)
    return f"if=none,id={part},file={file},format=raw,cache=unsafe,discard=unmap,detect-zeroes=unmap"


def disk_device(host: HostSpec, part: Part) -> str:
    """Return QEMU's description of a system disk."""
    place = f"id=bay-{part},bus=port{part.number}.0,scsi-id=0"
    return f"scsi-hd,{place},drive={part},serial={part.upper()}-{host.name}{sectors(host)}"


def sectors(host: HostSpec) -> str:
    """Return the end of QEMU's description of a system disk."""
    return ",logical_block_size=4096,physical_block_size=4096" if has_trait(host, Trait.LARGE_SECTORS) else ""


def pull_part(lab: LabSpec, host: HostSpec, part: Part, *, running: bool) -> None:
    """Take a part out without warning the system.

    :raises LabError: the machine has no such part, or it runs and the part is its data disk.
    """
    _check(host, part, running=running)
    if running and not is_pulled(host, part):
        if part.startswith("cable"):
            _set_cable(lab, host, part, plugged=False)
        else:
            _ask(host, "device_del", id=f"bay-{part}")
    _mark(host, part).touch()


def insert_part(lab: LabSpec, host: HostSpec, part: Part, *, running: bool, new: bool = False) -> None:
    """Put a pulled part back.

    :param new: an empty disk instead of the old one.
    :raises LabError: see :func:`pull_part`.
    """
    _check(host, part, running=running)
    if not is_pulled(host, part):
        return
    if new:
        (host.machine_directory / f"{part}.raw").unlink(missing_ok=True)
    if running and part.startswith("cable"):
        _set_cable(lab, host, part, plugged=True)
    elif running:
        for line in (f"drive_add 0 {disk_drive(host, part)}", f"device_add {disk_device(host, part)}"):
            said = _ask(host, "human-monitor-command", **{"command-line": line}).strip()
            if said not in ("", "OK"):
                raise LabError(f"{part} cannot be inserted", host=host.name, seen=said)
    _mark(host, part).unlink()


def _check(host: HostSpec, part: Part, *, running: bool) -> None:
    if not host.redundant:
        raise LabError(f"has no {part}", host=host.name, next_step="make a lab with `--uefi 1 --redundant`")
    if running and part is Part.DATA:
        raise LabError("its NVMe disk is not hot-pluggable", host=host.name, next_step="switch it off first")


def _set_cable(lab: LabSpec, host: HostSpec, part: Part, *, plugged: bool) -> None:
    _ask(host, "set_link", name=part, up=plugged)
    output(["ip", "-netns", lab.switch, "link", "set", port_of(host, part.number), "up" if plugged else "down"])


def _ask(host: HostSpec, command: str, **arguments: Any) -> Any:
    folder = os.open(host.machine_directory, os.O_PATH)
    try:
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.settimeout(30)
            monitor.connect(f"/proc/self/fd/{folder}/{MONITOR}")  # the whole path may be too long for a socket
            requests = ({"execute": "qmp_capabilities"}, {"execute": command, "arguments": arguments, "id": 1})
            monitor.sendall("".join(json.dumps(each) + "\n" for each in requests).encode())
            with monitor.makefile() as lines:
                answer = next(each for each in map(json.loads, lines) if "id" in each)
    finally:
        os.close(folder)
    if "error" in answer:
        raise LabError(f"the emulator refuses {command}", host=host.name, seen=answer["error"]["desc"])
    return answer["return"]
