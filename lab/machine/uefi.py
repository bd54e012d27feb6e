"""UEFI firmware of an emulated machine. As on a server, its own variables decide the boot order."""

import json
import shutil
import struct
import sys
from pathlib import Path

from lab.process import output
from lab.spec import HostSpec

CARD_SLOT = 1
"""PCI slot of the card that boots."""

_OVMF = Path("/usr/share/OVMF")
_GLOBAL, _NON_VOLATILE = "8be4df61-93ca-11d2-aa0d-00e098032b8c", 7
_ENTRY = 0x0F00


def uefi_options(host: HostSpec, *, secure: bool, from_network: bool, from_cd: bool = False) -> list[str]:
    """Prepare the variables for one start, and return QEMU's options.

    :param secure: with Microsoft's keys, as servers are delivered.
    """
    ending = ".ms.fd" if secure else ".fd"
    variables = host.machine_directory / "variables.fd"
    if not variables.exists():
        shutil.copy(_OVMF / f"OVMF_VARS_4M{ending}", variables)
    _set_next_boot(variables, _network_entry(host.mac) if from_network else _cd_entry() if from_cd else b"")
    flash = "if=pflash,format=raw"
    return [
        *(("-global", "driver=cfi.pflash01,property=secure,value=on") if secure else ()),
        *("-drive", f"{flash},unit=0,readonly=on,file={_OVMF}/OVMF_CODE_4M{ending}"),
        *("-drive", f"{flash},unit=1,file={variables}"),
    ]


def _set_next_boot(variables: Path, entry: bytes) -> None:
    """Pass the BMC's request on. QEMU's `bootindex` would rewrite the boot order, and delete the other entries."""
    request, new = variables.with_suffix(".json"), variables.with_suffix(".new")
    values = {f"Boot{_ENTRY:04X}": entry, "BootNext": struct.pack("<H", _ENTRY)}
    listed = [{"name": name, "guid": _GLOBAL, "attr": _NON_VOLATILE, "data": values[name].hex()} for name in values]
    request.write_text(json.dumps({"version": 2, "variables": listed}))
    change = ("--set-json", str(request)) if entry else ("--delete", "BootNext")
    output([sys.executable, "-m", "virt.firmware.vars", "--input", str(variables), *change, "--output", str(new)])
    new.replace(variables)


def _network_entry(mac: str) -> bytes:
    """Return the load option for PXE over IPv4 (UEFI 2.10, sections 3.1.3 and 10.3)."""
    nodes = (
        (2, 1, struct.pack("<II", 0x0A0341D0, 0)),  # PCI root
        (1, 1, bytes((0, CARD_SLOT))),
        (3, 11, struct.pack("32sB", bytes.fromhex(mac.replace(":", "")), 1)),
        (3, 12, bytes(23)),  # IPv4 with DHCP
    )
    return _load_option("Network boot", *nodes)


def _cd_entry() -> bytes:
    """Return the load option for any USB mass storage device (class 8)."""
    return _load_option("Virtual CD", (3, 15, struct.pack("<HHBBB", 0xFFFF, 0xFFFF, 8, 0xFF, 0xFF)))


def _load_option(title: str, *nodes: tuple[int, int, bytes]) -> bytes:
    nodes += ((0x7F, 0xFF, b""),)
    path = b"".join(struct.pack("<BBH", kind, subtype, 4 + len(data)) + data for kind, subtype, data in nodes)
    return struct.pack("<IH", 1, len(path)) + f"{title}\0".encode("utf-16-le") + path
