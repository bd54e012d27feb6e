import pytest
from pulumi.output import Unknown

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.power import PowerProvider
from metalswarm.settings.spec import OnLeave, PowerRestore
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document

PROVIDER = PowerProvider()


@pytest.fixture
def inputs(fleet):
    return arriving(host_inputs(MachineSpec, fleet, "n1", parent_id="n1/g1"))


@pytest.fixture
def born(act, inputs):
    act("metalswarm.machine.boot.power_first", "on")
    return arriving(PROVIDER.create(inputs).outs)


def test_power_is_reached_and_read_back_the_same(act, inputs) -> None:
    reach = act("metalswarm.machine.boot.power_first", "on")
    made = PROVIDER.create(inputs)
    assert (made.id, made.outs["state"]) == ("n1/g1/power", "on")
    assert reach.call_args.args[1].bmc.port == 623
    outs = arriving(made.outs)
    assert not PROVIDER.diff(made.id, outs, inputs).changes
    act("metalswarm.machine.power.read_power", "on")
    assert PROVIDER.read(made.id, outs).outs == outs


def test_a_host_that_went_off_is_drift_and_not_a_new_life(act, inputs, born) -> None:
    act("metalswarm.machine.power.read_power", "off")
    seen = arriving(PROVIDER.read("x", born).outs)
    found = PROVIDER.diff("x", seen, inputs)
    assert (found.changes, found.replaces) == (True, [])
    assert not PROVIDER.diff("x", seen, {**inputs, "hold": "RMA"}).changes


def test_an_evicted_host_is_switched_on_after_its_hold(act, begin, inputs, born) -> None:
    keep = act("metalswarm.machine.power.keep_power", "on")
    wanted = document()
    wanted["hosts"] = {"n1": {"hold": "RMA", "evict": True}}
    begin(wanted)
    held = {**inputs, "hold": "RMA", "evict": True}
    assert PROVIDER.diff("x", born, held).changes
    evicted = arriving(PROVIDER.update("x", born, held).outs)
    assert not PROVIDER.diff("x", evicted, held).changes
    keep.assert_not_called()

    begin()
    assert PROVIDER.diff("x", evicted, inputs).changes
    back = arriving(PROVIDER.update("x", evicted, inputs).outs)
    keep.assert_called_once()
    assert not PROVIDER.diff("x", back, inputs).changes


def test_a_new_boot_below_is_a_new_life(inputs, born) -> None:
    assert PROVIDER.diff("x", born, {**inputs, "parent_id": Unknown()}).replaces == ["parent_id"]


def test_a_host_without_a_bmc_is_never_asked(act, begin) -> None:
    fleet = begin(None, n3={"bmc": "none"})
    reach = act("metalswarm.machine.boot.power_first", "on")
    inputs = arriving(host_inputs(MachineSpec, fleet, "n3", parent_id="n3/g0"))
    outs = arriving(PROVIDER.create(inputs).outs)
    assert reach.call_args.args[1].bmc is None
    look = act("metalswarm.machine.power.read_power")
    assert PROVIDER.read("x", outs).outs == outs
    look.assert_not_called()


@pytest.mark.parametrize(("asked", "what"), [(["n1"], OnLeave.KEEP), (["n2"], OnLeave.REINSTALL), ([], OnLeave.OFF)])
def test_what_becomes_of_the_chassis_goes_by_why_it_is_left(act, inputs, born, asked, what) -> None:
    for host in asked:
        PROVIDER.check({}, {**inputs, "host": host})
    release = act("metalswarm.machine.power.release_power")
    PROVIDER.delete("x", {**born, "on_leave": "reinstall"})
    assert release.call_args.args[2] is what


def test_a_bmc_that_moved_switches_nothing(act, inputs, born) -> None:
    keep = act("metalswarm.machine.power.keep_power", "on")
    reach = act("metalswarm.machine.boot.power_first")
    moved = {**inputs, "bmc": {**inputs["bmc"], "credentials": "new"}}
    assert PROVIDER.diff("x", born, moved).replaces == []
    assert PROVIDER.update("x", born, moved).outs["state"] == "on"
    assert keep.call_args.kwargs == {"moved": True}
    PROVIDER.update("x", born, {**inputs, "on_leave": "off"})
    assert keep.call_args.kwargs == {"moved": False}
    reach.assert_not_called()


def test_a_restore_policy_is_an_update_when_it_is_asked_for_and_drift_when_it_changed(act, begin) -> None:
    wanted = document()
    plain = arriving(host_inputs(MachineSpec, begin(wanted), "n1", parent_id="n1/g1"))
    act("metalswarm.machine.boot.power_first", "on")
    born = arriving(PROVIDER.create(plain).outs)
    assert "restores" not in born

    wanted["pools"]["core"]["power_restore"] = "previous"
    inputs = arriving(host_inputs(MachineSpec, begin(wanted), "n1", parent_id="n1/g1"))
    found = PROVIDER.diff("x", born, inputs)
    assert (found.changes, found.replaces) == (True, [])
    act("metalswarm.machine.power.keep_power", "on")
    settle = act("metalswarm.machine.power.settle_restore", "previous")
    outs = arriving(PROVIDER.update("x", born, inputs).outs)
    assert settle.call_args.args[1].power_restore is PowerRestore.PREVIOUS
    assert (outs["power_restore"], outs["restores"]) == ("previous", "previous")
    assert not PROVIDER.diff("x", outs, inputs).changes

    act("metalswarm.machine.power.read_power", "on")
    act("metalswarm.machine.power.read_restore", "off")
    seen = arriving(PROVIDER.read("x", outs).outs)
    assert seen == {**outs, "restores": "off"}
    found = PROVIDER.diff("x", seen, inputs)
    assert (found.changes, found.replaces) == (True, [])

    settle.return_value = None
    assert PROVIDER.diff("x", outs, plain).changes, "taken away"
    assert "restores" not in PROVIDER.update("x", outs, plain).outs
