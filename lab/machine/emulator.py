"""Emulated machine: QEMU with real firmware, disks, and the system interface of its BMC. Needs no KVM."""

from __future__ import annotations

import contextlib
import hashlib
import json
import shutil
import signal
import subprocess
import uuid
from pathlib import Path

from lab.network import BRIDGE
from lab.process import replace_file
from lab.spec import Firmware, HostSpec, LabSpec

__all__ = ["PACKAGES", "Emulator", "identity_of"]

PACKAGES = (
    "dnsmasq-base",
    "dosfstools",
    "e2fsprogs",
    "fdisk",
    "ipxe-qemu",
    "mmdebstrap",
    "mtools",
    "ovmf",
    "qemu-system-x86",
    "qemu-utils",
    "seabios",
)
"""Debian packages that only labs with emulated machines need."""

_OVMF = Path("/usr/share/OVMF")
_SYSTEM_SIZE, _DATA_SIZE = 6 * 2**30, 2**28

# QEMU calls it with the name of its tap interface, which then moves to the lab's switch.
_PLUG = """\
#!/bin/sh
set -eu
ip -netns {switch} link delete {port} 2>/dev/null || true
ip link set "$1" netns {switch} name {port}
ip -netns {switch} link set {port} master {bridge} up
"""


def identity_of(host: HostSpec) -> dict[str, str]:
    """Return serial number and UUID, as the machine's firmware reports them."""
    digest = hashlib.sha256(host.mac.encode()).hexdigest()
    return {"serial": f"LAB-{digest[:8]}", "uuid": str(uuid.UUID(digest[:32], version=4))}


class Emulator:
    """One start of the machine; a reset inside ends it too, because the BMC may have another boot device by then."""

    def __init__(self, lab: LabSpec, host: HostSpec, *, from_network: bool) -> None:
        self._folder = host.machine_directory
        self._log = self._folder / "qemu.log"
        with self._log.open("wb") as output:
            self.process = subprocess.Popen(
                _command(lab, host, from_network=from_network),
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=subprocess.STDOUT,
                # The caller blocks the signals that it waits for.
                preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ()),
            )
        self._tell("qmp_capabilities")

    def shut_down(self) -> None:
        """Press the power button."""
        self._tell("system_powerdown")

    def restarts(self) -> bool:
        """Return True if the machine has ended for a restart, not to switch itself off."""
        return "guest-reset" in self._log.read_text(errors="replace")

    def _tell(self, command: str) -> None:
        assert self.process.stdin is not None
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(json.dumps({"execute": command}).encode() + b"\n")
            self.process.stdin.flush()


def _command(lab: LabSpec, host: HostSpec, *, from_network: bool) -> list[str]:
    folder = host.machine_directory
    disks = {folder / "system.raw": _SYSTEM_SIZE, folder / "data.raw": _DATA_SIZE}
    for disk, size in disks.items():
        if not disk.exists():
            with disk.open("wb") as file:
                file.truncate(size)
    replace_file(folder / "plug", _PLUG.format(switch=lab.switch, port=host.name, bridge=BRIDGE), 0o755)
    card, system = (1, 2) if from_network else (2, 1)
    known = identity_of(host)
    raw = "format=raw,cache=unsafe,discard=unmap,detect-zeroes=unmap"
    serial = f"host={host.bmc},port={host.serial_port}"
    network, firmware = f"mac={host.mac},bootindex={card}", []
    if host.firmware is Firmware.UEFI:
        # Its own network boot, not that of the card.
        network += ",romfile="
        variables = folder / "variables.fd"
        if not variables.exists():
            shutil.copy(_OVMF / "OVMF_VARS_4M.fd", variables)
        flash = "if=pflash,format=raw"
        firmware = ["-drive", f"{flash},unit=0,readonly=on,file={_OVMF / 'OVMF_CODE_4M.fd'}"]
        firmware += ["-drive", f"{flash},unit=1,file={variables}"]
    return [
        "qemu-system-x86_64",
        *("-name", f"{lab.name}-{host.name}", "-machine", "q35", "-accel", "tcg,thread=multi"),
        *("-cpu", "qemu64", "-smp", "2", "-m", "1024"),
        *("-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-qmp", "stdio"),
        *firmware,
        # At most 15 characters, and no other lab has it.
        *("-netdev", f"tap,id=lan,ifname={lab.name}-{host.name},script={folder}/plug,downscript=no"),
        *("-device", f"virtio-net-pci,netdev=lan,{network}"),
        *("-drive", f"if=none,id=system,file={folder}/system.raw,{raw}"),
        *("-device", f"virtio-blk-pci,drive=system,bootindex={system},serial=SYSTEM-{host.name}"),
        *("-drive", f"if=none,id=data,file={folder}/data.raw,{raw}"),
        *("-device", f"nvme,drive=data,serial=DATA-{host.name}"),
        *("-device", "virtio-rng-pci"),
        *("-smbios", f"type=1,manufacturer=QEMU,serial={known['serial']},uuid={known['uuid']}"),
        # The system interface of the same BMC that answers over the network.
        *("-chardev", f"socket,id=bmc,host={host.bmc},port={host.bmc_port},reconnect=2"),
        *("-device", "ipmi-bmc-extern,id=bmc0,chardev=bmc", "-device", "isa-ipmi-kcs,bmc=bmc0"),
        # The BMC connects to this port for its serial console. The file gets all output, also without a connection.
        *("-chardev", f"socket,id=serial,{serial},server=on,wait=off,logfile={folder}/console.log"),
        *("-serial", "chardev:serial"),
    ]
