"""Report of the drivers that a machine's disks and network cards need."""

import subprocess
from pathlib import Path

import pytest

from metalswarm.netboot.server.machine import Driver, parse_machine

SCRIPT = Path(__file__).parents[3] / "metalswarm/netboot/ram/drivers.sh"
MESSAGES = """\
[    3.1] bnx2x 0000:01:00.0: firmware: direct-loading firmware bnx2x/bnx2x-e2-7.13.21.0.fw
[    3.2] tg3 0000:02:00.0: direct-loading tigon/tg3.bin
[    3.3] tg3 0000:02:00.0 eno2: Link is up at 1000 Mbps, full duplex
"""


def plug(sys: Path, place: str, alias: str, module: str, *, built_in: bool = False) -> Path:
    """Add a device with a driver, as the kernel shows it."""
    device, driver = sys / "devices" / place, sys / "bus/drivers" / module
    for folder in (device, driver, sys / "module" / module):
        folder.mkdir(parents=True, exist_ok=True)
    (device / "modalias").write_text(f"{alias}\n")
    (device / "driver").symlink_to(driver)
    (driver / "module").symlink_to(sys / "module" / module)
    if not built_in:
        (sys / "module" / module / "initstate").write_text("live\n")
    return device


def test_a_disk_needs_the_driver_of_each_controller_above_it(tmp_path: Path) -> None:
    sys, vmd = tmp_path / "sys", "pci0000:64/0000:64:05.5"
    plug(sys, vmd, "pci:v00008086d0000201D", "vmd")
    port = f"{vmd}/pci10000:00/10000:00:02.0"
    plug(sys, port, "pci:v00008086d00002032", "pcieport", built_in=True)
    nvme = plug(sys, f"{port}/10000:01:00.0", "pci:v0000144Dd0000A80A", "nvme")
    card = plug(sys, "pci0000:00/0000:01:00.0", "pci:v000014E4d0000168E", "bnx2x")
    # With several paths, the disk itself is no part of the controller.
    disk = sys / "devices/virtual/nvme-subsystem/nvme-subsys0/nvme0n1"
    for folder in (disk, sys / "class/nvme/nvme0", sys / "class/net/eno1", sys / "class/net/lo", sys / "block"):
        folder.mkdir(parents=True)
    (sys / "block/nvme0n1").symlink_to(disk)
    (sys / "class/nvme/nvme0/device").symlink_to(nvme)
    (sys / "class/net/eno1/device").symlink_to(card)
    (tmp_path / "messages").write_text(MESSAGES)
    done = subprocess.run(["sh", SCRIPT, sys, tmp_path / "messages"], capture_output=True, text=True, check=True)
    machine = parse_machine(done.stdout)
    assert machine.drivers == (
        Driver("eno1", "bnx2x", "pci:v000014E4d0000168E"),
        Driver("nvme0n1", "nvme", "pci:v0000144Dd0000A80A"),
        Driver("nvme0n1", "vmd", "pci:v00008086d0000201D"),
    )
    assert machine.firmware == ("bnx2x/bnx2x-e2-7.13.21.0.fw", "tigon/tg3.bin")
    assert machine.loaded == tuple(zip(("bnx2x", "tg3"), machine.firmware, strict=True))
    assert machine.uefi is False


@pytest.mark.parametrize(("flags", "lacks"), [("sse4_2 avx f16c", True), ("sse4_2 avx bmi1 avx2 bmi2", False)])
def test_a_cpu_without_avx2_is_reported(tmp_path: Path, flags: str, lacks: bool) -> None:
    (tmp_path / "cpuinfo").write_text(f"flags\t\t: {flags}\n")
    told = subprocess.check_output(["sh", SCRIPT, tmp_path, "/dev/null", tmp_path / "cpuinfo"], text=True)
    assert parse_machine(told).lacks_avx2 == lacks


def test_compressed_firmware_is_reported_without_its_ending(tmp_path: Path) -> None:
    name = "qed/qed_init_values_zipped-8.59.1.0.bin"
    (tmp_path / "messages").write_text(
        f"[    9.1] qede 0000:5d:00.0: Loading firmware from /lib/firmware/{name}.zst\n"
        f"[    9.1] qede 0000:5d:00.0: f/w decompressing {name}\n"
    )
    machine = parse_machine(subprocess.check_output(["sh", SCRIPT, tmp_path, tmp_path / "messages"], text=True))
    assert (machine.firmware, machine.loaded) == ((name,), (("qede", name),))


@pytest.mark.parametrize(("flags", "vendor"), [("avx2", "GenuineIntel"), ("avx2 hypervisor", "")])
def test_only_a_physical_cpu_needs_microcode(tmp_path: Path, flags: str, vendor: str) -> None:
    (tmp_path / "cpuinfo").write_text(f"vendor_id\t: GenuineIntel\nflags\t\t: {flags}\n" * 2)
    (tmp_path / "block/sda/queue").mkdir(parents=True)
    (tmp_path / "block/sda/queue/logical_block_size").write_text("4096\n")
    told = subprocess.check_output(["sh", SCRIPT, tmp_path, "/dev/null", tmp_path / "cpuinfo"], text=True)
    assert (parse_machine(told).microcode, parse_machine(told).sectors) == (vendor, {"sda": 4096})
