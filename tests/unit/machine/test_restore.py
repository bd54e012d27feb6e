import pytest

from metalswarm.bmc.interface import BootDevice, BootTarget, Power, restoring
from metalswarm.errors import BmcError
from metalswarm.machine.boot import arm_boot, keep_boot
from metalswarm.machine.power import read_restore, settle_restore
from metalswarm.settings.spec import LastingBoot, PowerRestore
from tests.unit.machine.machine import BMC, Machine, marker, spec

PREVIOUS = spec(power_restore=PowerRestore.PREVIOUS)


def test_a_policy_is_set_once_and_only_where_it_is_asked_for(ctx, machine) -> None:
    assert settle_restore(ctx, PREVIOUS) == "previous"
    assert settle_restore(ctx, PREVIOUS) == "previous"
    assert machine.acts == ["restores previous"]
    assert read_restore(ctx, PREVIOUS) == "previous"
    machine.silent = True
    for nothing in (spec(), spec(bmc=None, power_restore=PowerRestore.ON)):
        assert settle_restore(ctx, nothing) is None
        assert read_restore(ctx, nothing) is None


def test_nothing_is_set_on_a_bmc_that_moved(ctx, machine) -> None:
    assert settle_restore(ctx, PREVIOUS, moved=True) == "off"
    machine.restore = None
    assert settle_restore(ctx, PREVIOUS, moved=True) == "unknown"
    assert machine.acts == []


def test_a_bmc_without_such_a_policy_is_told_in_words() -> None:
    with pytest.raises(BmcError, match="cannot set the power restore policy over ipmi") as caught:
        restoring(object(), BMC)
    assert "remove `power_restore` of n1 and of its pool from the stack file" in str(caught.value)


def test_the_lasting_boot_device_is_set_where_nothing_is_installed_and_kept(ctx, machine: Machine, records) -> None:
    machine.power, machine.disk = Power.ON, marker()
    wanted = spec(boot_device=LastingBoot.DISK)
    assert arm_boot(ctx, wanted, records).device == "disk"
    assert machine.device == BootDevice(BootTarget.DISK)
    machine.device = BootDevice(BootTarget.PXE)
    assert keep_boot(ctx, wanted, 1).device == "disk"
    assert machine.device == BootDevice(BootTarget.DISK)
    assert keep_boot(ctx, spec(), 1).device == "default"
    assert machine.device == BootDevice(BootTarget.DEFAULT)


def test_an_install_is_one_boot_also_where_something_else_boots_lastingly(ctx, machine: Machine, records) -> None:
    arm_boot(ctx, spec(blank=True, boot_device=LastingBoot.DISK), records)
    assert machine.device == BootDevice(BootTarget.PXE, once=True)
