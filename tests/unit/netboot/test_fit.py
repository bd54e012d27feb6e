"""Comparison of an image with a machine, before its disk is written."""

from dataclasses import replace

import pytest

from metalswarm.netboot.server.answers import machine_script, parse_machine
from metalswarm.netboot.server.fit import lacks
from metalswarm.netboot.server.image import DiskImage, Drivers, Release
from metalswarm.netboot.server.packages import choose_sources
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.sections.installation import System
from metalswarm.settings.sections.requirements import DiskSpec

MAC = "52:54:00:00:00:01"
# With the controller of its disk behind Intel's VMD, and a card that has loaded firmware.
MACHINE = parse_machine(
    f"""mac=eno1 {MAC}
disk=nvme0n1|6251233968|0|ACME
disk=sda|4194304|0|SMALL
disk_id=sda wwn-0x5000
disk_id=sda ata-SMALL_4711
firmware_mode=uefi
driver=eno1|bnx2x|pci:v000014E4d0000168Esv0000103Csd0000339Dbc02sc00i00
driver=nvme0n1|nvme|pci:v0000144Dd0000A80Asv0000144Dsd0000A801bc01sc08i02
driver=nvme0n1|vmd|pci:v00008086d0000201Dsv00008086sd00000000bc01sc04i00
driver=sda|hpsa|pci:v0000103Cd0000323Bsv0000103Csd00003354bc01sc04i00
firmware=bnx2x/bnx2x-e2-7.13.21.0.fw""",
    MAC,
)
BNX2X, VMD = "pci:v000014E4d0000168Esv*sd*bc*sc*i*", "pci:v00008086d0000201Dsv*sd*bc*sc*i*"
DRIVERS = Drivers((BNX2X, VMD), ("nvme",), ("bnx2x/bnx2x-e2-7.13.21.0.fw",))
IMAGE = DiskImage(2 * 2**30, 2 * 2**30, gpt=True, bios=True, uefi=True, drivers=DRIVERS)
TASK = InstallTask("n1-1", "n1", (MAC,), System("https://files/a.qcow2", "sha256:0"), DiskSpec(model="ACME"))


def script(image: DiskImage, task: InstallTask = TASK, *, uefi: bool = True) -> str:
    return machine_script(task, replace(MACHINE, uefi=uefi), "http://b", {"disk.zst": "d"}, image)


def test_a_virtual_cd_brings_no_further_kernel_into_the_image() -> None:
    machine = parse_machine("driver=sr0|usb_storage|usb:v46F4p0001\ndriver=sda|uas|usb:v0BC2p2322")
    assert lacks(DRIVERS, machine.drivers, ()) == ("uas",)


def test_an_image_that_fits_is_written() -> None:
    assert "disk=/dev/nvme0n1" in script(IMAGE)
    assert "disk=/dev/nvme0n1" in script(IMAGE, uefi=False)
    assert "disk=/dev/nvme0n1" in script(replace(IMAGE, drivers=Drivers())), "a system whose drivers are not known"


@pytest.mark.parametrize(
    ("image", "uefi", "why"),
    [
        (
            replace(IMAGE, gpt=False),
            True,
            "has an MBR, which ends at 2 TiB, and nvme0n1 nvme 3.201 TB ACME is",
        ),
        (replace(IMAGE, uefi=False), True, "no EFI system partition, and this machine boots with UEFI; nothing was"),
        (replace(IMAGE, efi_loader=False), True, "has no EFI/BOOT/BOOTX64.EFI, and this machine boots with UEFI"),
        (replace(IMAGE, bios=False), False, "no boot loader for BIOS, and this machine boots with BIOS; nothing was"),
        (
            replace(IMAGE, size=4 * 10**12),
            True,
            "3.201 TB ACME is too small for the image, which needs 4 TB",
        ),
        (
            replace(IMAGE, drivers=replace(DRIVERS, aliases=(BNX2X,))),
            True,
            "no driver for this machine (vmd), and its distribution has no package with one; nothing was changed",
        ),
        (replace(IMAGE, drivers=replace(DRIVERS, aliases=(VMD,))), True, "no driver for this machine (bnx2x), and"),
    ],
)
def test_an_image_that_would_not_boot_is_refused_before_the_disk_is_written(
    image: DiskImage, uefi: bool, why: str
) -> None:
    answer = script(image, uefi=uefi)
    assert answer.startswith("fail '")
    assert why in answer
    assert "nothing was changed" in answer


def test_the_seed_needs_room_behind_the_last_partition() -> None:
    small = replace(TASK, disk=DiskSpec(model="SMALL"))
    image = replace(IMAGE, drivers=Drivers())
    assert script(image, small).startswith("fail 'sda ssd 2 GiB SMALL (id ata-SMALL_4711) is too small for the image")
    assert "disk=/dev/sda" in script(replace(image, end=2**30), small)


def test_everything_that_the_machine_uses_is_wanted_in_the_new_system() -> None:
    assert lacks(DRIVERS, MACHINE.drivers, MACHINE.firmware) == ("hpsa",)
    assert lacks(replace(DRIVERS, firmware=()), MACHINE.drivers[:1], MACHINE.firmware) == (MACHINE.firmware[0],)


def test_two_equal_disks_are_told_apart_by_the_id_to_write() -> None:
    answer = script(IMAGE, replace(TASK, disk=DiskSpec()))
    assert "Present: nvme0n1 nvme 3.201 TB ACME, sda ssd 2 GiB SMALL (id ata-SMALL_4711)" in answer
    assert "add `hosts: {n1: {disk: {id: ata-SMALL_4711}}}` to the stack file" in answer


def test_other_disks_are_kept_apart_from_the_new_system_unless_they_are_erased() -> None:
    assert "others=/dev/sda\n" in script(replace(IMAGE, names=("4711", "my root")))
    assert "names='4711\nmy root'\n" in script(replace(IMAGE, names=("4711", "my root")))
    assert "others=''\n" in script(IMAGE, replace(TASK, wipe=(DiskSpec(),)))


OWN = "Debian|main|http://mirror/debian/|bookworm\nDebian|main|http://mirror/security/|bookworm-security\nX|main|u|s\n"


def test_packages_come_from_the_mirrors_of_the_boot_host_if_it_has_the_same_distribution() -> None:
    debian, ubuntu = Release("debian", "trixie", "http://d"), Release("ubuntu", "noble", "http://u")
    assert choose_sources(OWN, debian) == [
        ("http://mirror/debian/", "trixie"),
        ("http://mirror/security/", "trixie-security"),
    ]
    assert choose_sources(OWN, ubuntu) == [("http://u", "noble"), ("http://u", "noble-updates")]
    with pytest.raises(SystemExit, match="neither apt on the boot host nor the image names a mirror of ubuntu"):
        choose_sources(OWN, replace(ubuntu, mirror=""))


@pytest.mark.parametrize(
    ("kernel", "lacks_avx2", "refused"),
    [
        ("6.12.0-55.9.1.el10_0.x86_64", True, True),
        ("6.12.0-170.el10.x86_64", True, True),
        ("6.12.0-170.el10.x86_64", False, False),
        ("6.12.0-55.9.1.el10_0.x86_64_v2", True, False),
        ("5.14.0-570.12.1.el9_6.x86_64", True, False),
    ],
)
def test_release_10_is_refused_on_a_cpu_that_cannot_run_it(kernel: str, lacks_avx2: bool, refused: bool) -> None:
    machine, image = replace(MACHINE, lacks_avx2=lacks_avx2), replace(IMAGE, kernel=kernel)
    answer = machine_script(TASK, machine, "http://b", {"disk.zst": "d"}, image)
    assert answer.startswith("fail ") == refused
    assert ("has no AVX2; nothing was changed" if refused else "disk=/dev/nvme0n1") in answer


FIRMWARE = "bnx2x/bnx2x-e2-7.13.21.0.fw"


@pytest.mark.parametrize(
    ("card", "loaded", "present", "refused"),
    [
        ("bnx2x", ["bnx2x"], [], True),
        ("bnx2x", [], [], True),
        ("bnx2x", ["hpsa", "bnx2x"], [], True),
        ("bnx2x", ["vmd"], [], True),
        ("bnx2x", ["bnx2x"], ["bnx2x/bnx2x-e1h-7.13.21.0.fw"], True),
        ("bnx2x", ["bnx2x"], [FIRMWARE], False),
        ("bnx2x", ["bnx2x"], ["bnx2x/bnx2x-e2-7.13.15.0.fw"], False),
        ("bnx2x", ["hpsa"], [], False),
        ("ice", ["ice"], [], False),
    ],
    ids=["card", "unknown", "shared", "disk", "other chip", "present", "other version", "other disk", "optional"],
)
def test_an_image_without_the_firmware_of_the_card_or_the_disk_is_refused(
    card: str, loaded: list[str], present: list[str], refused: bool
) -> None:
    drivers = (replace(MACHINE.drivers[0], name=card), *MACHINE.drivers[1:])
    machine = replace(MACHINE, drivers=drivers, loaded=tuple((name, FIRMWARE) for name in loaded))
    image = replace(IMAGE, drivers=replace(DRIVERS, firmware=tuple(present)))
    answer = machine_script(TASK, machine, "http://b", {"disk.zst": "d"}, image)
    assert answer.startswith("fail ") == refused
    assert (f"or disk ({FIRMWARE}); nothing was changed" if refused else "disk=/dev/nvme0n1") in answer
