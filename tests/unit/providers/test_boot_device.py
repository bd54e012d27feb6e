import pytest

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.errors import PlanRefused
from metalswarm.machine.boot import BootResult
from metalswarm.machine.spec import MachineSpec
from metalswarm.providers.boot_device import BootDeviceProvider
from metalswarm.runtime.provider.process import process
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.spec import FirmwareMode, OnLeave, PowerState
from metalswarm.stored.host_records import HostRecord
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import OWNER, document

PROVIDER = BootDeviceProvider()


@pytest.fixture
def inputs(fleet):
    return arriving(host_inputs(MachineSpec, fleet, "n1"))


@pytest.fixture
def born(act, inputs):
    act("metalswarm.machine.boot.arm_boot", BootResult("default", 1, "a1b2"))
    return arriving(PROVIDER.create(inputs).outs)


def test_a_life_begins_once_and_stays_as_it_is(act, inputs) -> None:
    arm = act("metalswarm.machine.boot.arm_boot", BootResult("default", 1, "a1b2"))
    made = PROVIDER.create(inputs)
    assert made.id == "n1/g1"
    (_, spec, _), _ = arm.call_args
    assert (spec.host, spec.incarnation, spec.generation, spec.power) == ("n1", "g1", 1, PowerState.ON)
    assert spec.bmc == BmcAddress("n1", "10.9.0.1", 623, BmcProtocol.IPMI, "default")
    assert (spec.on_leave, spec.on_destroy) == (OnLeave.KEEP, OnLeave.OFF)
    outs = arriving(made.outs)
    assert not PROVIDER.diff(made.id, outs, inputs).changes

    act("metalswarm.machine.boot.lasting_device", "default")
    assert PROVIDER.read(made.id, outs).outs == outs


def test_an_edit_within_a_life_decides_nothing_anew(act, inputs, born) -> None:
    arm = act("metalswarm.machine.boot.arm_boot")
    keep = act("metalswarm.machine.boot.keep_boot", BootResult("default", 1, "a1b2"))
    news = {**inputs, "on_leave": "off"}
    assert PROVIDER.diff("n1/g1", born, news).replaces == []
    assert PROVIDER.diff("n1/g1", born, news).changes
    PROVIDER.update("n1/g1", born, news)
    assert keep.call_args.args[2] == 1
    arm.assert_not_called()


def test_a_life_put_off_by_a_hold_is_decided_on_after_it(act, inputs) -> None:
    arm = act("metalswarm.machine.boot.arm_boot", BootResult("default", 1, "a1b2"))
    held = arriving(PROVIDER.create({**inputs, "hold": "RMA"}).outs)
    arm.assert_not_called()
    assert PROVIDER.update("n1/g1", held, inputs).outs["installed"] == 1
    arm.assert_called_once()


@pytest.mark.parametrize(
    ("change", "replaces"),
    [
        ({"generation": 2.0}, ["generation"]),
        ({"power": "off"}, ["power"]),
        ({"assignment": "free"}, ["assignment"]),
        ({"assignment": "green"}, []),
        ({"generation": 0.0}, []),
    ],
)
def test_what_ends_an_incarnation(inputs, born, change, replaces) -> None:
    found = PROVIDER.diff("n1/g1", born, {**inputs, **change})
    assert (found.replaces, found.delete_before_replace) == (replaces, True)


@pytest.mark.parametrize(("on_leave", "replaced"), [("reinstall", True), ("keep", False), ("off", False)])
def test_a_move_is_a_new_boot_only_where_the_old_pool_asked_for_a_reinstall(inputs, born, on_leave, replaced) -> None:
    news = {**inputs, "assignment": "green", "on_leave": "keep"}
    found = PROVIDER.diff("n1/g1", {**born, "on_leave": on_leave}, news)
    assert found.replaces == (["assignment"] if replaced else [])
    assert PROVIDER.diff("n1/g1", {**born, "on_leave": on_leave}, {**news, "hold": "RMA"}).changes is False


def test_a_lasting_device_that_somebody_set_is_drift(act, inputs, born) -> None:
    act("metalswarm.machine.boot.lasting_device", "pxe")
    seen = arriving(PROVIDER.read("n1/g1", born).outs)
    assert seen["device"] == "pxe"
    found = PROVIDER.diff("n1/g1", seen, inputs)
    assert (found.changes, found.replaces) == (True, [])
    assert not PROVIDER.diff("n1/g1", seen, {**inputs, "hold": "RMA"}).changes


def test_its_end_tells_whether_another_life_follows(act, inputs, born) -> None:
    disarm = act("metalswarm.machine.boot.disarm_boot")
    PROVIDER.delete("n1/g1", born)
    assert disarm.call_args.kwargs == {"installed": 1, "superseded": False, "guid": "a1b2"}
    PROVIDER.check(inputs, inputs)
    PROVIDER.delete("n1/g1", born)
    assert disarm.call_args.kwargs == {"installed": 1, "superseded": True, "guid": "a1b2"}


def test_a_host_that_left_the_inventory_can_still_be_let_go(act, begin, born) -> None:
    wanted = document()
    wanted["pools"]["engines"]["hosts"] = []
    wanted["pools"]["core"]["hosts"] = ["n1"]
    begin(wanted, n2=None, n3=None)
    disarm = act("metalswarm.machine.boot.disarm_boot")
    PROVIDER.delete("n2/g1", {**born, "host": "n2"})
    (_, spec, _), _ = disarm.call_args
    assert (spec.host, spec.lost, spec.bmc.address) == ("n2", False, "10.9.0.1")


def test_lost_and_blank_are_read_from_the_inventory_of_now(act, begin, born) -> None:
    begin(None, n1={"lost": True, "blank": True})
    disarm = act("metalswarm.machine.boot.disarm_boot")
    PROVIDER.delete("n1/g1", born)
    assert (disarm.call_args.args[1].lost, disarm.call_args.args[1].blank) == (True, True)


def test_the_ledger_is_one_folder_a_stack(fleet, tmp_path) -> None:
    process.records(OWNER).write("n1", HostRecord(1))
    assert (tmp_path / ".metalswarm" / "ledger" / "shop.prod" / "n1.json").exists()


def identified(inputs, **changes):
    return {**inputs, "serial": "S1", "uuid": "", "macs": [], **changes}


def test_other_metal_under_the_name_is_refused_until_the_generation_is_raised(begin, inputs, born, told) -> None:
    before = identified(born)
    with pytest.raises(PlanRefused) as refused:
        PROVIDER.diff("n1/g1", before, identified(inputs, serial="S2"))
    assert str(refused.value).startswith(
        "n1: the inventory describes another server under this name (serial S1 became S2)"
    )
    assert "set `hosts.n1.generation: 2` in the stack file, which installs the new server" in str(refused.value)
    assert "n1" not in process._replaced

    assert PROVIDER.diff("n1/g1", before, {**identified(inputs, serial="S2"), "generation": 2.0}).replaces
    assert "n1" in process._replaced

    waived = {**identified(inputs, serial="S2"), "override": ["identity"]}
    with pytest.raises(PlanRefused):  # the inputs keep a waiver that the valid settings no longer have
        PROVIDER.diff("n1/g1", before, waived)
    wanted = document()
    wanted["clusters"]["blue"]["override"] = ["identity"]
    begin(wanted)
    PROVIDER.diff("n1/g1", before, waived)
    assert told.warnings == [
        "identity overridden: n1: the inventory describes another server under this name (serial S1 became S2)"
    ]
    assert not PROVIDER.diff("n1/g1", before, {**identified(inputs, serial="S2"), "hold": "RMA"}).changes


def test_a_host_key_in_the_inventory_must_go_before_an_installation(inputs, born) -> None:
    install = {"system": "debian-13", "disk": {}, "wipe": [], "user_data": ""}
    pinned = {**inputs, "install": install, "access": {**inputs["access"], "host_key": "ssh-ed25519 AAAA"}}
    assert not PROVIDER.diff("n1/g1", born, pinned).replaces, "the key may have changed since the installation"
    with pytest.raises(PlanRefused) as refused:
        PROVIDER.diff("n1/g1", born, {**pinned, "generation": 2.0})
    assert refused.value.next_step == "remove `hosts.n1.host_key` from the inventory"
    assert PROVIDER.diff("n1/g1", born, {**inputs, "install": install, "generation": 2.0}).replaces


def test_a_bmc_that_moved_is_an_update_in_place(act, inputs, born) -> None:
    moved = {**inputs, "bmc": {**inputs["bmc"], "address": "10.9.0.77", "credentials": "new"}}
    found = PROVIDER.diff("n1/g1", born, moved)
    assert (found.changes, found.replaces) == (True, [])
    keep = act("metalswarm.machine.boot.keep_boot", BootResult("default", 1, "a1b2"))
    assert PROVIDER.update("n1/g1", born, moved).outs["bmc_guid"] == "a1b2"
    assert keep.call_args.kwargs == {"guid": "a1b2"}


def test_a_raised_generation_with_a_bmc_elsewhere_is_other_metal(inputs, born) -> None:
    PROVIDER.diff("n1/g1", born, {**inputs, "generation": 2.0})
    assert process._replaced == set()
    moved = {**inputs["bmc"], "address": "10.9.0.77"}
    PROVIDER.diff("n1/g1", born, {**inputs, "generation": 2.0, "bmc": moved})
    assert process._replaced == {"n1"}


def test_a_lasting_device_that_is_wanted_is_kept_and_given_back(act, begin, inputs, born) -> None:
    wanted = document()
    wanted["pools"]["core"]["boot_device"] = "disk"
    news = arriving(host_inputs(MachineSpec, begin(wanted), "n1"))
    found = PROVIDER.diff("x", born, news)
    assert (found.changes, found.replaces) == (True, [])
    keep = act("metalswarm.machine.boot.keep_boot", BootResult("disk", 1, "a1b2"))
    outs = arriving(PROVIDER.update("x", born, news).outs)
    assert keep.call_args.args[1].boot_device == "disk"
    assert not PROVIDER.diff("x", outs, news).changes
    act("metalswarm.machine.boot.lasting_device", "default")
    assert PROVIDER.diff("x", arriving(PROVIDER.read("x", outs).outs), news).changes, "somebody took it away"
    assert PROVIDER.diff("x", outs, inputs).changes, "it is not wanted any more"


def test_a_boot_mode_is_an_update_of_two_links_and_nothing_where_there_is_none(act, begin, inputs, born) -> None:
    wanted = document()
    wanted["pools"]["core"]["boot_mode"] = "uefi"
    news = arriving(host_inputs(MachineSpec, begin(wanted), "n1"))
    found = PROVIDER.diff("n1/g1", born, news)
    assert (found.changes, found.replaces) == (True, [])
    arm = act("metalswarm.machine.boot.arm_boot")
    keep = act("metalswarm.machine.boot.keep_boot", BootResult("default", 1, "a1b2"))
    outs = arriving(PROVIDER.update("n1/g1", born, news).outs)
    arm.assert_not_called()
    assert keep.call_args.args[1].boot_mode is FirmwareMode.UEFI
    assert not PROVIDER.diff("n1/g1", outs, news).changes
    taken = PROVIDER.diff("n1/g1", outs, inputs)
    assert (taken.changes, taken.replaces) == (True, [])
    wanted["hosts"] = {"n1": {"boot_mode": "legacy"}}
    assert begin(wanted).hosts["n1"].boot_mode is FirmwareMode.LEGACY, "the host's own word goes first"
