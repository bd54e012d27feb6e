"""What the boot service answers to a machine with `storage` or `network`, and to GRUB."""

from dataclasses import replace

import pytest

from metalswarm.netboot.server.answers import grub_script, machine_script, parse_machine
from metalswarm.netboot.server.image import DiskImage, Drivers, Release
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.sections.installation import System
from metalswarm.settings.sections.layout import Bond, LinkSpec, NetworkSpec, StorageSpec
from metalswarm.settings.sections.requirements import Amount, DiskKind, DiskSpec, NicSpec

FIRST, SECOND = "52:54:00:00:00:02", "52:54:00:00:00:01"
DISKS = "disk=sda|1875385008|0|A\ndisk=sdb|1875385008|0|A\ndisk=sdc|7814037168|1|B\ndisk=nvme0n1|1875385008|0|C\n"
CARDS = f"nic=eth0|card|25000|{FIRST}\nnic=eth1|card|25000|{SECOND}\nnic=eth2|card|1000|52:54:00:00:00:03\n"
LARGE = DISKS + CARDS + "sector=sda|4096\nsector=sdb|4096\nsector=sdc|4096\n"
IMAGE = DiskImage(2**30, 2**30, True, True, True, root=1, release=Release("debian"), root_size=2**29, netplan=True)
STORAGE = StorageSpec(
    DiskSpec(Amount(exactly=2), size=Amount(at_most=10**12)), DiskSpec(Amount(exactly=1), DiskKind.NVME)
)
NETWORK = NetworkSpec(9000, "10.0.0.2/24", nics=NicSpec(Amount(exactly=2), Amount(at_least=25000)), bond=Bond.LACP)
TASK = InstallTask("n1-1", "n1", system=System("https://files/a", "sha256:0"), storage=STORAGE, network=NETWORK)


def script(hardware=DISKS + CARDS, image=IMAGE, booted=FIRST, **changes):
    digests = {"disk.zst": "d1", "layout.tar": "d2"}
    return machine_script(replace(TASK, **changes), parse_machine(hardware, booted), "http://b", digests, image)


def test_a_disk_that_fits_both_selectors_is_for_docker_and_others_are_kept():
    said = script(wipe=(STORAGE.system,))
    for line in ("disks='/dev/sda /dev/sdb'", "data=/dev/nvme0n1", "others=/dev/sdc", "wipe='/dev/sda /dev/sdb'"):
        assert f"\n{line}\n" in said
    assert f'"macaddress": "{FIRST}",\n      "mtu"' in said, "the bond has the MAC that booted"


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"hardware": DISKS + CARDS + "disk=sdd|1875385008|0|A"}, "3 disks fit `storage.system`, and exactly 2 must"),
        ({"hardware": (DISKS + CARDS).replace("nvme0n1", "sdd")}, "0 disks fit `storage.docker`"),
        ({"hardware": (DISKS + CARDS).replace("sdb|1875385008", "sdb|2000000")}, "is too small for the system"),
        ({"image": replace(IMAGE, release=Release("ubuntu"))}, "`storage` needs an image of Debian"),
        ({"image": replace(IMAGE, netplan=False)}, "`network` needs an image with netplan"),
        ({"hardware": LARGE + "firmware_mode=bios"}, "has sectors of 4096 bytes, from which BIOS cannot boot"),
        ({"hardware": LARGE + "sector=sdb|512"}, "choose two disks with equal sectors"),
        ({"hardware": LARGE, "image": replace(IMAGE, root_block=1024)}, "file system has smaller blocks"),
        ({"hardware": LARGE, "storage": None, "disk": DiskSpec(model="B")}, "select the disk by `storage.system`"),
    ],
)
def test_nothing_is_written_unless_everything_fits(changes, said):
    (line,) = script(**changes).splitlines()
    assert line.startswith("fail ")
    assert said in line


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"hardware": DISKS + CARDS.replace("eth1|card|25000", "eth1|card|")}, "1 cards fit `network.nics`"),
        ({"hardware": DISKS + CARDS + "off=eth1\noff=eth2"}, "'eth1 cannot be switched on"),
        ({"booted": "52:54:00:00:00:03"}, "leaves out 52:54:00:00:00:03"),
    ],
)
def test_cards_that_do_not_fit_get_time_for_their_links(changes, said):
    (line,) = script(**changes).splitlines()
    assert line.startswith("ask_again ")
    assert said in line


def test_large_sectors_are_accepted_for_a_mirror_with_uefi_and_for_dockers_disk():
    for hardware in (LARGE + "firmware_mode=uefi", DISKS + CARDS + "firmware_mode=bios\nsector=nvme0n1|4096"):
        assert "disks='/dev/sda /dev/sdb'" in script(hardware)


@pytest.mark.parametrize(("card", "refused"), [("eth1", True), ("eth2", False)])
def test_every_card_of_the_network_needs_its_driver(card, refused):
    said = script(f"{DISKS}{CARDS}driver={card}|ice|pci:v8086", replace(IMAGE, drivers=Drivers(("pci:v14E4*",))))
    assert ("has no driver for this machine (ice)" in said) == refused


def test_grub_starts_the_ram_system_only_for_an_armed_installation():
    assert "linux (http,b:1)/ram/kernel " in grub_script("http://b:1", armed=True, ended=False, mask="")
    assert grub_script("http://b:1", armed=True, ended=True, mask="").endswith("from disk\nexit 1\n")


def test_an_installation_gives_the_remaining_cards_to_a_second_bond():
    fast = LinkSpec("fast", NETWORK.nics, 9000, Bond.LACP, "10.5.0.2/24")
    network, slow = NetworkSpec(1500, "10.0.0.2/24", links=(fast,)), "52:54:00:00:00:03"
    assert '"macaddress": "52:54:00:00:00:01",\n      "mtu": 9000' in script(network=network, booted=slow)
    assert "1 remaining cards fit `network.links.fast.nics`, and exactly 2 must" in script(network=network)
