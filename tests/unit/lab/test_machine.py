"""Disk of a machine, and the firmware's decision at a start."""

from pathlib import Path

import pytest

from lab.bmc.chassis import BootFlags
from lab.machine.disk import DiskState, MachineDisk
from lab.machine.mainboard import Boot, decide_boot


@pytest.fixture
def image(tmp_path: Path) -> Path:
    (tmp_path / "image").mkdir()
    return tmp_path / "image"


@pytest.fixture
def disk(tmp_path: Path) -> MachineDisk:
    return MachineDisk(tmp_path)


def claim(tmp_path: Path) -> None:
    marker = tmp_path / "disk/upper/var/lib/metalswarm/marker.json"
    marker.parent.mkdir(parents=True)
    marker.write_text("{}")


def test_a_new_machine_has_a_blank_disk(disk: MachineDisk) -> None:
    assert disk.observe() == DiskState(installed=False, claimed=False, unclaimed=0)


def test_an_install_that_was_cut_short_is_no_system_but_counts(disk: MachineDisk) -> None:
    disk.wipe()
    assert disk.observe() == DiskState(installed=False, claimed=False, unclaimed=1)


def test_unclaimed_installs_add_up_until_one_is_claimed(disk: MachineDisk, tmp_path: Path, image: Path) -> None:
    for count in (1, 2):
        disk.wipe()
        disk.finish(image)
        assert disk.observe() == DiskState(installed=True, claimed=False, unclaimed=count)
    claim(tmp_path)
    assert disk.observe() == DiskState(installed=True, claimed=True, unclaimed=0)
    disk.wipe()
    assert disk.observe() == DiskState(installed=False, claimed=False, unclaimed=1)
    assert disk.installs() == 3


def test_a_claim_that_was_given_up_still_counts(disk: MachineDisk, tmp_path: Path, image: Path) -> None:
    disk.wipe()
    disk.finish(image)
    claim(tmp_path)
    (tmp_path / "disk/upper/var/lib/metalswarm/marker.json").unlink()
    assert disk.observe().claimed


def test_the_counter_can_be_reset_without_forgetting_the_total(disk: MachineDisk) -> None:
    disk.wipe()
    disk.wipe()
    disk.reset_counter()
    assert disk.observe().unclaimed == 0
    assert disk.installs() == 2


def test_a_wipe_leaves_nothing_of_the_old_system(disk: MachineDisk, tmp_path: Path, image: Path) -> None:
    disk.wipe()
    (tmp_path / "disk/upper/etc").mkdir()
    (tmp_path / "disk/docker/swarm").mkdir()
    disk.finish(image)
    disk.wipe()
    assert sorted(path.name for path in (tmp_path / "disk").rglob("*")) == ["containerd", "docker", "upper", "work"]
    assert not (tmp_path / "disk.old").exists()


def test_a_system_whose_image_is_gone_is_none(disk: MachineDisk, image: Path) -> None:
    disk.wipe()
    disk.finish(image)
    image.rmdir()
    assert not disk.observe().installed


def test_a_claim_in_the_layer_below_counts_until_the_next_install(
    disk: MachineDisk, tmp_path: Path, image: Path
) -> None:
    disk.wipe()
    disk.finish(image)
    (tmp_path / "born/var/lib/metalswarm").mkdir(parents=True)
    (tmp_path / "disk/below").symlink_to(tmp_path / "born")
    assert disk.observe() == DiskState(installed=True, claimed=True, unclaimed=0)
    disk.wipe()
    disk.finish(image)
    assert disk.observe() == DiskState(installed=True, claimed=False, unclaimed=1)
    assert (tmp_path / "born/var/lib/metalswarm").exists()


NOW = 1000.0
PXE_ONCE = BootFlags(bytes.fromhex("8004000000"))
PXE_ALWAYS = BootFlags(bytes.fromhex("c004000000"))
PXE_SPENT = BootFlags(bytes.fromhex("0004000000"))
PXE_EXPIRED = BootFlags(bytes.fromhex("8004000000"), expiry=999)
PXE_IN_TIME = BootFlags(bytes.fromhex("8004000000"), expiry=1001)
PXE_EFI = BootFlags(bytes.fromhex("a004000000"))
DISK_ONCE = BootFlags(bytes.fromhex("8008000000"))
CDROM = BootFlags(bytes.fromhex("8014000000"))
DEFAULT = BootFlags()

BLANK, INSTALLED = DiskState(), DiskState(installed=True, unclaimed=1)


@pytest.mark.parametrize("flags", [PXE_ONCE, PXE_ALWAYS, PXE_IN_TIME, PXE_EFI])
@pytest.mark.parametrize("disk", [BLANK, INSTALLED])
def test_a_valid_network_boot_installs(flags: BootFlags, disk: DiskState) -> None:
    assert decide_boot(flags, disk, limit=2, now=NOW) is Boot.INSTALL


@pytest.mark.parametrize("flags", [DEFAULT, DISK_ONCE, CDROM, PXE_SPENT, PXE_EXPIRED])
def test_everything_else_boots_the_disk(flags: BootFlags) -> None:
    assert decide_boot(flags, INSTALLED, limit=2, now=NOW) is Boot.DISK
    assert decide_boot(flags, BLANK, limit=2, now=NOW) is Boot.NO_SYSTEM


@pytest.mark.parametrize(
    ("disk", "decision"),
    [
        (DiskState(installed=True, claimed=False, unclaimed=1), Boot.INSTALL),
        (DiskState(installed=True, claimed=False, unclaimed=2), Boot.REFUSED),
        (DiskState(installed=False, claimed=False, unclaimed=2), Boot.REFUSED),
        (DiskState(installed=True, claimed=True, unclaimed=0), Boot.INSTALL),
        (DiskState(installed=True, claimed=True, unclaimed=7), Boot.INSTALL),
    ],
)
def test_installs_nobody_claims_come_to_an_end(disk: DiskState, decision: Boot) -> None:
    assert decide_boot(PXE_ONCE, disk, limit=2, now=NOW) is decision


def test_a_refusal_never_boots_the_disk_instead() -> None:
    # The operator asked for a new system; the old one must not answer in its place.
    disk = DiskState(installed=True, unclaimed=2)
    assert decide_boot(PXE_ONCE, disk, limit=2, now=NOW) is not Boot.DISK
    assert decide_boot(DEFAULT, disk, limit=2, now=NOW) is Boot.DISK
