import pytest

from metalswarm.bmc.interface import BootDevice, BootTarget, Power
from metalswarm.errors import BmcError, HostError, HostFault
from metalswarm.machine.plan import MissingMarker
from metalswarm.machine.power import reach_power, read_power, release_power
from metalswarm.settings.spec import OnLeave, PowerState
from metalswarm.stored.host_records import HostRecord
from tests.unit.machine.machine import BMC, marker, spec

PXE_ONCE = BootDevice(BootTarget.PXE, once=True)


@pytest.mark.parametrize(
    ("now", "armed", "wanted", "acts", "ends"),
    [
        (Power.OFF, False, PowerState.ON, ["on"], Power.ON),
        (Power.ON, False, PowerState.ON, [], Power.ON),
        (Power.OFF, True, PowerState.ON, ["on", "installs"], Power.ON),
        (Power.ON, True, PowerState.ON, ["off", "on", "installs"], Power.ON),
        (Power.ON, False, PowerState.OFF, ["soft off"], Power.OFF),
        (Power.OFF, False, PowerState.OFF, [], Power.OFF),
        (Power.ON, True, PowerState.OFF, ["off", "on", "installs", "soft off"], Power.OFF),
    ],
)
def test_power_goes_where_the_life_wants_it(ctx, machine, records, now, armed, wanted, acts, ends) -> None:
    machine.power, machine.disk = now, marker()
    if armed:
        machine.device = PXE_ONCE
    assert reach_power(ctx, spec(power=wanted), records) == wanted.value
    assert (machine.acts, machine.power) == (acts, ends)
    machine.acts.clear()
    assert reach_power(ctx, spec(power=wanted), records) == wanted.value
    assert machine.acts == [], "run again, it changes nothing"


def test_an_install_on_the_way_to_off_is_remembered_as_nothing_else_can_tell(ctx, machine, records) -> None:
    machine.power, machine.disk, machine.device = Power.ON, marker(wipe=True), PXE_ONCE
    reach_power(ctx, spec(power=PowerState.OFF), records)
    assert records.read("n1") == HostRecord(1)


def test_an_install_on_the_way_to_off_that_does_not_come_up_is_an_error(ctx, machine, records) -> None:
    machine.power, machine.disk, machine.device, machine.obeys_pxe = Power.ON, marker(), PXE_ONCE, False
    with pytest.raises(HostError, match="the newly installed system answers") as caught:
        reach_power(ctx, spec(power=PowerState.OFF), records)
    assert caught.value.fault is HostFault.TIMEOUT
    assert "the old incarnation g1" in str(caught.value)
    assert records.read("n1") is None


def test_a_host_without_a_bmc_is_never_switched(ctx, records, machine) -> None:
    machine.silent = True
    assert reach_power(ctx, spec(bmc=None), records) == "on"
    release_power(ctx, spec(bmc=None), OnLeave.OFF)


@pytest.mark.parametrize(
    ("what", "acts"),
    [(OnLeave.KEEP, []), (OnLeave.OFF, ["soft off"]), (OnLeave.REINSTALL, ["cycle", "installs"])],
)
def test_a_host_is_given_back_as_the_settings_say(ctx, machine, what, acts) -> None:
    machine.power, machine.disk = Power.ON, marker()
    release_power(ctx, spec(), what)
    assert machine.acts == acts
    if what is OnLeave.REINSTALL:
        assert machine.disk is MissingMarker.ABSENT


def test_giving_back_a_host_with_a_silent_bmc_fails_unless_it_is_lost(ctx, machine) -> None:
    machine.silent = True
    with pytest.raises(BmcError):
        release_power(ctx, spec(), OnLeave.OFF)
    release_power(ctx, spec(), OnLeave.KEEP)
    release_power(ctx, spec(lost=True), OnLeave.OFF)


def test_power_is_read_as_the_bmc_says(ctx, machine) -> None:
    assert read_power(ctx, BMC) == "off"
    machine.power = Power.ON
    assert read_power(ctx, BMC) == "on"
