from dataclasses import replace

import pytest
from pulumi.output import Unknown

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.host.plan import Shortfall
from metalswarm.host.ready import _with_warnings
from metalswarm.host.spec import ReadyResult, ReadySpec, ReadyStatus
from metalswarm.providers.host_ready import HostReadyProvider
from metalswarm.rollout import system
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document, small_fleet

PROVIDER = HostReadyProvider()
KEY = "ssh-ed25519 AAAA"
PINNED = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
REPORT = ReadyResult(KEY, "m1", "debian-12", "debian", "6.1.0-18", "x86_64", 2, 1024, None, None, 1, "g1")


@pytest.fixture
def inputs(fleet):
    return arriving(host_inputs(ReadySpec, fleet, "n1", parent_id="n1/g1/power"))


@pytest.fixture
def born(act, inputs):
    act("metalswarm.machine.lifecycle.begin_incarnation", REPORT)
    return arriving(PROVIDER.create(inputs).outs)


def test_what_was_made_is_what_is_read(act, fleet, inputs) -> None:
    begin = act("metalswarm.machine.lifecycle.begin_incarnation", REPORT)
    made = PROVIDER.create(inputs)
    assert made.id == "n1/g1/ready"
    (_, access, spec, _, chassis), _ = begin.call_args
    assert spec == replace(ReadySpec.of(fleet, "n1"), generation=1, incarnation="g1")
    assert access.host_key is None, "a new incarnation begins with a first contact"
    assert chassis.incarnation == "g1"
    outs = arriving(made.outs)
    assert not PROVIDER.diff(made.id, outs, inputs).changes
    look = act(
        "metalswarm.host.ready.observe_ready", ReadyStatus(replace(REPORT, kernel="6.1.0-20", memory=1000), "ready")
    )
    assert PROVIDER.read(made.id, outs).outs == outs, "a new kernel is nobody's wish"
    assert look.call_args.args[1].host_key == KEY


def test_a_firewall_that_blocks_the_cluster_is_a_warning(act, told, inputs) -> None:
    blocked = "a firewall blocks 2377/tcp from n2 to n1\n  next: open it"
    act("metalswarm.machine.lifecycle.begin_incarnation", replace(REPORT, warnings=(blocked,)))
    outs = PROVIDER.create(inputs).outs
    assert told.warnings == [blocked]
    assert "blocks" not in str(outs), "it is no part of the state"


def test_within_a_life_the_first_key_stays_the_only_one(act, inputs, born) -> None:
    begin = act("metalswarm.machine.lifecycle.begin_incarnation", REPORT)
    news = {**inputs, "cpus": 2.0}
    found = PROVIDER.diff("x", born, news)
    assert (found.changes, found.replaces) == (True, [])
    PROVIDER.update("x", born, news)
    (_, access, spec, _, chassis), _ = begin.call_args
    assert (access.host_key, spec.cpus) == (KEY, 2)
    assert chassis is None, "an incarnation that has shown itself is not booted again"


def test_the_inventorys_key_goes_before_the_one_that_was_seen(act, begin) -> None:
    fleet = begin(None, n1={"host_key": PINNED})
    incarnation = act("metalswarm.machine.lifecycle.begin_incarnation", REPORT)
    inputs = arriving(host_inputs(ReadySpec, fleet, "n1", parent_id="n1/g1/power"))
    PROVIDER.update("x", arriving(PROVIDER.create(inputs).outs), inputs)
    assert incarnation.call_args.args[1].host_key == PINNED


@pytest.mark.parametrize(
    ("condition", "drift"),
    [("unreachable", False), ("refused", False), ("unclaimed", True), ("claimed by lab/dev", True)],
)
def test_a_marker_that_is_gone_is_drift_and_silence_is_not(act, told, inputs, born, condition, drift) -> None:
    act("metalswarm.host.ready.observe_ready", ReadyStatus(None, condition, "why"))
    act("metalswarm.machine.observe.is_off", False)
    seen = arriving(PROVIDER.read("x", born).outs)
    assert seen == {**born, "condition": condition}
    assert told.warnings == [f"n1: {condition}: why"]
    found = PROVIDER.diff("x", seen, inputs)
    assert (found.changes, found.replaces) == (drift, [])
    assert not PROVIDER.diff("x", seen, {**inputs, "hold": "RMA"}).changes

    act("metalswarm.machine.lifecycle.begin_incarnation", REPORT)
    assert "condition" not in PROVIDER.update("x", seen, inputs).outs


def test_a_host_without_power_is_no_warning_after_the_refresh_because_an_update_starts_it_and_waits(
    act, begin, told, inputs, born
) -> None:
    act("metalswarm.host.ready.observe_ready", ReadyStatus(None, "unreachable", "why"))
    act("metalswarm.machine.observe.is_off", True)
    seen = arriving(PROVIDER.read("x", born).outs)
    assert seen["condition"] == "off"
    assert told.warnings == ["n1: off: why"]
    begin()
    found = PROVIDER.diff("x", seen, inputs)
    assert (found.changes, found.replaces) == (True, [])
    assert not PROVIDER.diff("x", seen, {**inputs, "hold": "RMA"}).changes
    assert len(told.warnings) == 1
    act("metalswarm.machine.lifecycle.begin_incarnation", REPORT)
    assert "condition" not in PROVIDER.update("x", seen, inputs).outs


def test_a_host_that_may_just_boot_is_looked_at_again(act, told, born) -> None:
    act("metalswarm.host.ready.observe_ready", ReadyStatus(None, "unreachable", "connection refused", "run the update"))
    act("metalswarm.machine.observe.is_off", False)
    PROVIDER.read("x", born)
    (line,) = told.warnings
    assert line.startswith("n1: unreachable: connection refused\n  next: run `metalswarm status`")


def test_a_new_power_link_below_is_a_new_life(inputs, born) -> None:
    assert PROVIDER.diff("x", born, {**inputs, "parent_id": Unknown()}).replaces == ["parent_id"]


def test_the_end_of_a_life_says_what_is_known_of_it(act, inputs, born) -> None:
    end = act("metalswarm.machine.lifecycle.end_incarnation")
    PROVIDER.delete("x", born)
    assert end.call_args.args[1].host_key == KEY
    assert end.call_args.kwargs["machine_id"] == "m1"
    assert (end.call_args.kwargs["wipe"], end.call_args.kwargs["lost"]) == (False, False)
    assert end.call_args.kwargs["bmc"].address == "10.9.0.1"


def test_a_host_key_that_the_inventory_has_got_since_counts_when_the_host_is_released(act, begin, born) -> None:
    end = act("metalswarm.machine.lifecycle.end_incarnation")
    begin(None, n1={"host_key": PINNED})
    PROVIDER.delete("x", born)
    assert end.call_args.args[1].host_key == PINNED


@pytest.mark.parametrize(("on_leave", "wipe"), [("reinstall", True), ("keep", False)])
def test_a_move_out_of_a_pool_that_asks_for_it_wipes(act, begin, inputs, born, on_leave, wipe) -> None:
    wanted = document()
    wanted["pools"]["core"]["hosts"] = ["n1"]
    wanted["pools"]["engines"]["hosts"] = ["n2", "n3"]
    begin(wanted)
    PROVIDER.check({}, {**inputs, "host": "n2"})
    end = act("metalswarm.machine.lifecycle.end_incarnation")
    PROVIDER.delete("x", {**born, "host": "n2", "on_leave": on_leave})
    assert end.call_args.kwargs["wipe"] is wipe


def test_a_host_that_left_the_inventory_is_let_go_by_what_the_state_knows(act, begin, born) -> None:
    wanted = document()
    wanted["pools"]["core"]["hosts"] = ["n1"]
    begin(wanted, n2=None)
    end = act("metalswarm.machine.lifecycle.end_incarnation")
    PROVIDER.delete("x", {**born, "host": "n2"})
    assert (end.call_args.kwargs["bmc"], end.call_args.kwargs["lost"]) == (None, False)
    assert end.call_args.args[1].address == "10.0.0.1"


def test_the_report_says_which_metal_it_is_and_what_was_asked(act, begin) -> None:
    wanted = document()
    wanted["pools"]["core"]["ready"] = {
        "cpus": {"exactly": 2},
        "disks": [{"kind": "nvme"}],
    }
    fleet = begin(wanted)
    inputs = arriving(host_inputs(ReadySpec, fleet, "n1", parent_id="n1/g1/power"))
    metal = {"serial": "S1", "uuid": "", "macs": ["aa:bb:cc:00:00:01"]}
    report = replace(
        REPORT, serial="S1", macs=("aa:bb:cc:00:00:01",), hardware={"cpus": 2, "disks": ["1 x nvme 1 TB"]},
        met=("processors exactly 2",),
    )  # fmt: skip
    incarnation = act("metalswarm.machine.lifecycle.begin_incarnation", report)
    outs = arriving(PROVIDER.create(inputs).outs)
    assert incarnation.call_args.args[2] == replace(ReadySpec.of(fleet, "n1"), generation=1, incarnation="g1")
    assert incarnation.call_args.args[2].expect.disks[0].kind == "nvme"
    told = {"metal": metal, "hardware": {"cpus": 2.0, "disks": ["1 x nvme 1 TB"]}, "met": ["processors exactly 2"]}
    system = {"os": report.os, "arch": report.arch, "cpus": report.cpus}
    assert outs["report"] == {**system, **told}
    assert not PROVIDER.diff("x", outs, inputs).changes

    look = act("metalswarm.host.ready.observe_ready", ReadyStatus(report, "ready"))
    assert PROVIDER.read("x", outs).outs == outs
    assert look.call_args.kwargs["spec"].known == metal
    PROVIDER.update("x", outs, inputs)
    assert incarnation.call_args.args[2].known == metal, "within an incarnation the metal stays the same"


@pytest.mark.parametrize("condition", ["on other metal", "not as expected"])
def test_what_is_not_as_it_must_be_any_more_is_drift(act, inputs, born, condition) -> None:
    act("metalswarm.host.ready.observe_ready", ReadyStatus(None, condition, "why"))
    seen = arriving(PROVIDER.read("x", born).outs)
    found = PROVIDER.diff("x", seen, inputs)
    assert (found.changes, found.replaces) == (True, [])


@pytest.mark.parametrize("remaining", [(), ("a firewall blocks 2376/tcp from n5 to n1",)])
def test_a_returning_host_warns_only_of_ports_that_its_updated_firewall_blocks(act, told, inputs, remaining) -> None:
    act("metalswarm.machine.lifecycle.begin_incarnation", replace(REPORT, retest_ports=True))
    change = system.change_system  # replaced in all tests of providers
    act("metalswarm.host.ready.port_warnings").side_effect = lambda *_: remaining if change.called else ("too early",)
    PROVIDER.create(inputs)
    assert told.warnings == [*remaining]


@pytest.mark.parametrize("has_firewall", [True, False])
def test_blocked_ports_wait_for_the_firewall_of_the_configuration(tmp_path, has_firewall) -> None:
    wanted = document() | ({"firewall": {"admins": ["10.0.9.0/24"]}} if has_firewall else {})
    host = small_fleet(tmp_path, wanted).hosts["n1"]
    report = _with_warnings(REPORT, host, [Shortfall("blocked", "open it")], ())
    assert (report.retest_ports, len(report.warnings)) == ((True, 0) if has_firewall else (False, 1))
    assert not _with_warnings(REPORT, host, (), ()).retest_ports
