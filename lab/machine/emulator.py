"""Emulated machine: QEMU with real firmware, disks, and the system interface of its BMC. Needs no KVM."""

import contextlib
import hashlib
import json
import signal
import subprocess
import uuid

from lab.machine.parts import MONITOR, Part, disk_device, disk_drive, is_pulled, sectors
from lab.machine.traits import Trait, has_trait
from lab.machine.uefi import CARD_SLOT, uefi_options
from lab.network import BRIDGE
from lab.process import replace_file
from lab.spec import Firmware, HostSpec, LabSpec
from lab.switch import plug_script

PACKAGES = (
    "dnsmasq-base",
    "dosfstools",
    "e2fsprogs",
    "fdisk",
    "ipxe-qemu",
    "mmdebstrap",
    "mtools",
    "openvswitch-switch",
    "ovmf",
    "qemu-system-x86",
    "qemu-utils",
    "seabios",
)
"""Debian packages that only labs with emulated machines need."""

VIRTUAL_CD = "cd.iso"
"""File in the machine's directory that it has as a USB CD from its next start."""

_SYSTEM_SIZE, _DATA_SIZE, _DOCKER_SIZE = 6 * 2**30, 2**28, 3 * 2**30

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

    def __init__(self, lab: LabSpec, host: HostSpec, *, from_network: bool, from_cd: bool = False) -> None:
        self._folder = host.machine_directory
        self._log = self._folder / "qemu.log"
        with self._log.open("wb") as output:
            self.process = subprocess.Popen(
                _command(lab, host, from_network=from_network, from_cd=from_cd),
                cwd=self._folder,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=subprocess.STDOUT,
                # The caller blocks the signals that it waits for.
                preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ()),
            )
        self._tell("qmp_capabilities")
        for cable in (Part.CABLE_1, Part.CABLE_2):
            if is_pulled(host, cable):
                self._tell("set_link", name=cable, up=False)

    def shut_down(self) -> None:
        """Press the power button."""
        self._tell("system_powerdown")

    def restarts(self) -> bool:
        """Return True if the machine has ended for a restart, not to switch itself off."""
        return "guest-reset" in self._log.read_text(errors="replace")

    def _tell(self, command: str, **arguments: object) -> None:
        assert self.process.stdin is not None
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(json.dumps({"execute": command, "arguments": arguments}).encode() + b"\n")
            self.process.stdin.flush()


def _command(lab: LabSpec, host: HostSpec, *, from_network: bool, from_cd: bool) -> list[str]:
    known = identity_of(host)
    uefi = host.firmware is Firmware.UEFI
    # Secure Boot needs the system management mode, which protects the firmware's keys.
    secure = host.redundant and uefi
    cpu = "qemu64,-hypervisor" if has_trait(host, Trait.BARE_CPU) else "qemu64"
    return [
        "qemu-system-x86_64",
        *("-name", f"{lab.name}-{host.name}", "-machine", "q35,smm=on" if secure else "q35"),
        # With two processors, QEMU before 8.1 can run kernel code that the other one has just patched: Linux panics.
        *("-accel", "tcg", "-cpu", cpu, "-smp", "1", "-m", "1536" if host.redundant else "1024"),
        *("-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-qmp", "stdio"),
        *("-qmp", f"unix:{MONITOR},server=on,wait=off"),
        *(uefi_options(host, secure=secure, from_network=from_network, from_cd=from_cd) if uefi else ()),
        *_cards(lab, host, first=1 if from_network else 3),
        *_disks(host, first=3 if from_network else 1),
        *_virtual_cd(host),
        *("-device", "virtio-rng-pci"),
        *("-smbios", f"type=1,manufacturer=Metalswarm Lab,serial={known['serial']},uuid={known['uuid']}"),
        # The system interface of the same BMC that answers over the network.
        *("-chardev", f"socket,id=bmc,host={host.bmc},port={host.bmc_port},reconnect=2"),
        *("-device", "ipmi-bmc-extern,id=bmc0,chardev=bmc", "-device", "isa-ipmi-kcs,bmc=bmc0"),
        *_serial_port(host),
    ]


def _virtual_cd(host: HostSpec) -> list[str]:
    file = host.machine_directory / VIRTUAL_CD
    if not file.exists():
        return []
    drive = f"if=none,id=cd,file={file},format=raw,media=cdrom"
    return ["-drive", drive, "-device", "qemu-xhci,addr=7", "-device", "usb-storage,drive=cd,removable=on"]


def _serial_port(host: HostSpec) -> list[str]:
    # The BMC connects to this port for its serial console. The file gets all output, also without a connection.
    place = f"host={host.bmc},port={host.serial_port},logfile={host.machine_directory}/console.log"
    port = ["-device", "VGA,romfile="] if has_trait(host, Trait.NO_SERIAL_PORT) else ["-serial", "chardev:serial"]
    return ["-chardev", f"socket,id=serial,{place},server=on,wait=off", *port]


def _boot_index(host: HostSpec, index: int) -> str:
    return f",bootindex={index}" if host.firmware is Firmware.BIOS else ""


def _cards(lab: LabSpec, host: HostSpec, *, first: int) -> list[str]:
    """:param first: place of the first card in the boot order."""
    plug = host.machine_directory / "plug"
    simple = _PLUG.format(switch=lab.switch, port=host.name, bridge=BRIDGE)
    replace_file(plug, plug_script(lab, host) if host.redundant else simple, 0o755)
    options = []
    for number, mac in enumerate(host.macs, 1):
        # At most 15 characters, and no other lab has it.
        tap = f"tap,id=lan{number},ifname={lab.name}-{host.name}-{number},script={plug},downscript=no"
        card = f"virtio-net-pci,id=cable-{number},netdev=lan{number},mac={mac},addr={CARD_SLOT + number - 1}"
        card += _boot_index(host, first) if number == 1 else ""
        # UEFI has its own network boot, not that of the card.
        card += ",romfile=" if host.firmware is Firmware.UEFI or number > 1 else ""
        if host.redundant:
            # The switch needs complete frames. Without speed and duplex, Linux sends no LACP.
            tap, card = f"{tap},vnet_hdr=off", f"{card},speed=25000,duplex=full"
        # The firmware lists it as a port of the mainboard, so that Linux calls it eno1 or eno2.
        onboard = f"type=41,designation=NIC {number},kind=ethernet,instance={number},pcidev=cable-{number}"
        options += ["-netdev", tap, "-device", card, "-smbios", onboard]
    return options


def _disks(host: HostSpec, *, first: int) -> list[str]:
    """:param first: place of the first system disk in the boot order."""

    def drive(name: str, size: int) -> list[str]:
        file = host.machine_directory / f"{name}.raw"
        if not file.exists():
            with file.open("wb") as content:
                content.truncate(size)
        return ["-drive", f"if=none,id={name},file={file},format=raw,cache=unsafe,discard=unmap,detect-zeroes=unmap"]

    options = []
    # First on the bus, so that UEFI prefers it to a system disk without a boot entry.
    if not is_pulled(host, Part.DATA):
        size = _DOCKER_SIZE if host.redundant else _DATA_SIZE
        options += [*drive("data", size), "-device", f"nvme,drive=data,serial=DATA-{host.name},addr=4"]
    if host.redundant:
        # A controller for each disk, because OVMF ends its scan of a bus at the first empty place.
        options += ["-device", "virtio-scsi-pci,id=port1,addr=5", "-device", "virtio-scsi-pci,id=port2,addr=6"]
        for part in (part for part in (Part.DISK_1, Part.DISK_2) if not is_pulled(host, part)):
            device = disk_device(host, part) + _boot_index(host, first + part.number - 1)
            options += ["-drive", disk_drive(host, part), "-device", device]
    else:
        device = f"virtio-blk-pci,drive=system,serial=SYSTEM-{host.name},addr=5{sectors(host)}"
        options += [*drive("system", _SYSTEM_SIZE), "-device", device + _boot_index(host, first)]
    if has_trait(host, Trait.RAID_CONTROLLER):
        device = f"scsi-hd,bus=controller.0,drive=raid,product=RAID-{host.name},wwn=0x5000000000000001"
        options += [*drive("raid", _DATA_SIZE), "-device", "mptsas1068,id=controller", "-device", device]
    return options
