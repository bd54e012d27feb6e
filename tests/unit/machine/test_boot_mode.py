"""The firmware's mode goes along with every boot that is asked for, and decides nothing else."""

from dataclasses import replace

import pytest

from metalswarm.bmc.interface import BootDevice, BootTarget, Power
from metalswarm.errors import BmcError, BmcFault, HostError, HostFault
from metalswarm.machine import lifecycle as incarnation
from metalswarm.machine.boot import arm_boot, keep_boot, lasting_device
from metalswarm.machine.lifecycle import begin_incarnation
from metalswarm.machine.power import reach_power, release_power
from metalswarm.settings.spec import FirmwareMode, LastingBoot, OnLeave
from tests.unit.machine.machine import ACCESS, BMC, Session, marker, spec
from tests.unit.machine.test_life import READY

UEFI = {"boot_mode": FirmwareMode.UEFI}
PXE_UEFI = BootDevice(BootTarget.PXE, once=True, efi=True)


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> list[bool | None]:
    """The mode that the BMC was asked for, each time, in its own words: None where none was."""
    modes: list[bool | None] = []
    keep = Session.set_boot_device

    def note(self: Session, target: BootTarget, *, once: bool, efi: bool | None) -> None:
        modes.append(efi)
        keep(self, target, once=once, efi=efi)

    monkeypatch.setattr(Session, "set_boot_device", note)
    return modes


def test_an_install_is_armed_and_carried_out_in_the_mode_that_is_wanted(ctx, machine, records, asked) -> None:
    wanted = spec(blank=True, **UEFI)
    arm_boot(ctx, wanted, records)
    assert machine.device == PXE_UEFI
    reach_power(ctx, wanted, records)
    assert machine.acts == ["on", "installs"]
    assert asked == [True]


def test_without_a_mode_none_is_asked_for(ctx, machine, records, asked) -> None:
    arm_boot(ctx, spec(blank=True), records)
    keep_boot(ctx, spec(boot_device=LastingBoot.DISK), 1)
    machine.device = BootDevice(BootTarget.DEFAULT)
    keep_boot(ctx, spec(boot_device=LastingBoot.DISK), 1)
    assert asked == [None, None]
    arm_boot(ctx, spec(blank=True, boot_mode=FirmwareMode.LEGACY), records)
    assert asked[-1] is False


def test_a_mode_alone_puts_the_lasting_device_right_and_installs_nothing(ctx, machine, records) -> None:
    machine.power, machine.disk = Power.ON, marker()
    wanted = spec(boot_device=LastingBoot.DISK, **UEFI)
    machine.device = BootDevice(BootTarget.DISK)
    assert lasting_device(ctx, wanted, BMC) == "disk (legacy)", "which is drift, and shows"
    assert keep_boot(ctx, wanted, 1).device == lasting_device(ctx, wanted, BMC) == "disk"
    assert (machine.device, machine.acts) == (BootDevice(BootTarget.DISK, efi=True), [])
    machine.device = BootDevice(BootTarget.DISK, efi=None)
    assert lasting_device(ctx, wanted, BMC) == "disk", "a BMC without a mode has firmware with UEFI only"
    assert lasting_device(ctx, replace(wanted, boot_mode=FirmwareMode.LEGACY), BMC) == "disk (no mode)"
    assert lasting_device(ctx, spec(boot_device=LastingBoot.DISK), BMC) == "disk"


def test_a_reinstall_on_leaving_keeps_to_the_mode(ctx, machine, asked) -> None:
    machine.power, machine.disk = Power.ON, marker()
    release_power(ctx, spec(**UEFI), OnLeave.REINSTALL)
    assert (asked, machine.acts) == ([True], ["cycle", "installs"])


def test_a_bmc_that_drops_the_mode_is_an_error_before_power_is_touched(ctx, machine, records, monkeypatch) -> None:
    def refuse(self: Session, target: BootTarget, *, once: bool, efi: bool | None) -> None:
        raise BmcError("boot device is not pxe (once, efi)", fault=BmcFault.NOT_APPLIED, host="n1")

    monkeypatch.setattr(Session, "set_boot_device", refuse)
    with pytest.raises(BmcError):
        arm_boot(ctx, spec(blank=True, **UEFI), records)
    assert (machine.acts, records.read("n1")) == ([], None)


@pytest.mark.parametrize("fault", [HostFault.UNREACHABLE, HostFault.OLD_SYSTEM])
def test_a_network_boot_without_a_system_names_what_was_asked_and_where_to_look(
    ctx, machine, records, monkeypatch, fault
) -> None:
    def make_ready(*args: object, **how: object) -> None:
        raise HostError("no new system", fault=fault, host="n1", tried=["ssh"], next_step="look at its boot order")

    monkeypatch.setattr(incarnation, "make_ready", make_ready)
    machine.power, machine.device = Power.ON, PXE_UEFI
    records.note_boot("n1", "g1", installing=True)
    with pytest.raises(HostError) as caught:
        begin_incarnation(ctx, ACCESS, READY, records, spec(**UEFI))
    told = str(caught.value)
    assert "network boot: boot device pxe (once, efi), set and read back before power on; ssh" in told
    for words in ("network card", "link", "DHCP", "TFTP", "HTTP", "boot_mode"):
        assert words in caught.value.next_step
    if fault is HostFault.UNREACHABLE:
        assert "boot device pxe (once, efi)" in (caught.value.seen or ""), "firmware has not looked at it yet"
    else:
        assert caught.value.next_step.startswith("run `pulumi up` again, which repeats the network boot. ")


def test_a_life_without_an_install_is_told_nothing_of_network_boots(ctx, machine, records, monkeypatch) -> None:
    def make_ready(*args: object, **how: object) -> None:
        raise HostError("no answer", fault=HostFault.UNREACHABLE, host="n1", next_step="check power")

    monkeypatch.setattr(incarnation, "make_ready", make_ready)
    records.note_boot("n1", "g1", installing=False)
    with pytest.raises(HostError) as caught:
        begin_incarnation(ctx, ACCESS, READY, records, spec())
    assert caught.value.next_step == "check power"
    assert caught.value.seen == "chassis power is off"
