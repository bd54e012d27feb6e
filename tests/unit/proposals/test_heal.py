"""Edits for dead hosts and small pools."""

from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.cluster.fleet_plan import FleetPlan, judge_clusters
from metalswarm.cluster.verdict import Check
from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.proposals.heal import heal
from metalswarm.commands.status.report import FleetStatus, power_check, swarm_check
from metalswarm.commands.status.stacks import ServiceStatus, StackStatus
from metalswarm.errors import BmcError, BmcFault, InputError, PlanRefused
from metalswarm.swarm.supervision.shortage import Shortage
from metalswarm.volumes.inspecting.status import VolumeStatus
from tests.unit.proposals.drafts import after, draft_of, settings
from tests.unit.report.fleets import status_of

SILENT = {"power": Check("no answer", False), "ready": Check("unreachable", False)}


def status(draft: Draft, *dead: str, **more: object) -> FleetStatus:
    found = replace(status_of(draft.fleet), stacks=())
    hosts = {name: replace(found.hosts[name], **SILENT) for name in dead}
    return replace(found, hosts={**found.hosts, **hosts}, **more)  # type: ignore[arg-type]


def test_a_dead_worker_is_replaced_by_a_free_server(tmp_path: Path) -> None:
    draft = draft_of(tmp_path, n7={"blank": True})
    (finding,) = heal(draft, status(draft, "n4"))
    assert finding.what == "n4 does not answer, power: no answer"
    assert finding.edits[:2] == ("n7: WILL BE INSTALLED, the disks are erased", "web: n7 joins")
    assert draft.changes == {
        ("pools", "web", "hosts"): ["n4", "n5", "n7"],
        ("pools", "spare", "hosts"): ["n6", "n8"],
        ("hosts", "n4", "hold"): "does not answer",
        ("hosts", "n4", "evict"): True,
    }


def test_a_host_whose_bmc_has_no_jump_host_is_not_dead(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    found = status(draft, "n4")
    error = BmcError("its jump host cannot be used", fault=BmcFault.JUMP, next_step="start the jump host")
    silent = replace(found.hosts["n4"], power=power_check(draft.fleet.hosts["n4"], None, error))
    found = replace(found, hosts={**found.hosts, "n4": silent})
    (finding,) = heal(draft, found)
    assert "the jump host of its BMC has failed" in finding.what
    assert draft.changes == {}
    assert found.next_step == "start the jump host"


def test_a_dead_manager_is_replaced_by_a_host_of_another_rack(tmp_path: Path) -> None:
    draft = draft_of(tmp_path, n8={"rack": "r4"})
    (finding,) = heal(draft, status(draft, "n1"))
    assert "blue: n8 replaces n1 as manager" in finding.edits
    assert draft.changes["clusters", "blue", "managers"] == ["n8", "n2", "n3"]
    assert draft.changes["pools", "core", "hosts"] == ["n1", "n2", "n3", "n8"]


def test_no_rack_gets_a_second_manager_as_long_as_another_has_none(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    heal(draft, status(draft, "n1"))
    assert draft.changes["clusters", "blue", "managers"] == ["n6", "n2", "n3"]


def test_an_update_accepts_the_new_manager(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    old = FleetPlan.of(draft.fleet)
    heal(draft, status(draft, "n1"))
    new = after(tmp_path, settings(), draft)
    (judged,) = judge_clusters(old, FleetPlan.of(new)).values()
    assert judged.refused == ()


def test_without_a_free_server_a_worker_of_another_rack_becomes_the_manager(tmp_path: Path) -> None:
    wanted = settings()
    wanted["pools"]["web"]["hosts"] += wanted["pools"].pop("spare")["hosts"]
    draft = draft_of(tmp_path, wanted)
    (finding,) = heal(draft, status(draft, "n3"))
    assert finding.edits[0] == "blue: n7 replaces n3 as manager"
    assert draft.changes["clusters", "blue", "managers"] == ["n1", "n2", "n7"]


def test_what_nothing_can_heal_is_named_and_left_alone(tmp_path: Path) -> None:
    wanted = settings()
    del wanted["pools"]["spare"]
    wanted["clusters"]["blue"]["backup"] = {"volumes": "none"}  # a dead keeper gives way also without a spare
    draft = draft_of(tmp_path, wanted, n5={"protected": True})
    findings = heal(draft, status(draft, "n4", "n5"))
    assert [(one.what, one.edits) for one in findings] == [
        ("n4 does not answer, power: no answer. No free server fits into web", ()),
        ("n5 does not answer, power: no answer. It is protected, so it stays", ()),
    ]
    assert draft.changes == {}


def test_a_silent_rack_network_or_a_running_update_is_no_death(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    assert heal(draft, status(draft, "n1", "n2", "n3", "n4", "n5")) == []
    assert heal(draft, status(draft, "n4", updating=True)) == []
    assert heal(draft, status(draft, "n1", "n2", lost={"blue": ("n1", "n2")})) == []
    assert draft.changes == {}


def test_a_pool_grows_by_what_its_services_lack_together(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    services = tuple(
        ServiceStatus(name, 1, 3, error="no room", shortage=Shortage("web", hosts))
        for name, hosts in (("shop_web", 0.75), ("shop_db", 0.5))
    )
    (finding,) = heal(draft, status(draft, stacks=(StackStatus("shop", "blue", services),)))
    assert finding.what == "web has no room for all tasks of shop_db, shop_web"
    assert len(draft.pools["web"]) == 4


def test_a_free_server_with_a_fault_replaces_nobody(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    found = status(draft, "n4")
    silent = replace(found.hosts["n7"], power=SILENT["power"])
    heal(draft, replace(found, hosts={**found.hosts, "n7": silent}))
    assert draft.changes["pools", "web", "hosts"] == ["n4", "n5", "n6"]


def test_a_dead_host_outside_a_cluster_gets_only_a_hold(tmp_path: Path) -> None:
    wanted = settings()
    wanted["pools"]["spare"]["power"] = "on"
    wanted["pools"]["web"] = {"purpose": "docker", "hosts": ["n4", "n5"]}
    draft = draft_of(tmp_path, wanted)
    free, engine = heal(draft, status(draft, "n6", "n4"))[::-1]
    assert free.edits == ("n6: is on hold",)
    assert engine.edits[-1] == "n4: will be put on hold. Remove `hosts.n4` after its repair"
    assert draft.changes == {
        ("pools", "web", "hosts"): ["n4", "n5", "n7"],
        ("pools", "spare", "hosts"): ["n6", "n8"],
        ("hosts", "n4", "hold"): "does not answer",
        ("hosts", "n6", "hold"): "does not answer",
    }


def test_a_dead_host_with_data_is_not_replaced(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    volumes = (VolumeStatus("shop_data", "blue", ("n4",), stale=("n5",)),)
    (finding,) = heal(draft, status(draft, "n4", volumes=volumes))
    assert finding.what.endswith(
        "It has the only current copy of shop_data, so it stays. If it cannot be repaired, set `hold: dead` and "
        "`evict: true` for it, and run `pulumi up`, which shows the choices for its data"
    )
    assert not draft.changes
    assert heal(draft, status(draft, "n5", volumes=volumes))[0].edits


def test_two_dead_managers_are_replaced_by_two_workers(tmp_path: Path) -> None:
    wanted = settings()
    wanted["clusters"]["blue"]["managers"] = wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n3", "n4", "n5"]
    wanted["pools"]["web"]["hosts"] = wanted["pools"].pop("spare")["hosts"]
    draft = draft_of(tmp_path, wanted, **{f"n{number}": {"rack": "r1"} for number in range(1, 9)})
    heal(draft, status(draft, "n1", "n2"))
    assert draft.changes["clusters", "blue", "managers"] == ["n6", "n7", "n3", "n4", "n5"]


def test_spares_that_are_off_do_not_hide_a_network_failure(tmp_path: Path) -> None:
    wanted = settings()
    wanted["pools"]["web"]["hosts"] = ["n4"]
    wanted["pools"]["spare"]["hosts"].append("n5")
    draft = draft_of(tmp_path, wanted)
    assert heal(draft, status(draft, "n1", "n2", "n3", "n4")) == []


def test_a_dead_host_that_was_removed_from_its_pool_is_left_to_the_update(tmp_path: Path) -> None:
    last_update = status(draft_of(tmp_path), "n4")
    wanted = settings()
    wanted["pools"]["web"]["hosts"] = ["n5"]
    draft = draft_of(tmp_path, wanted)
    (finding,) = heal(draft, last_update)
    assert finding.what.endswith("It is no longer in a pool, so `pulumi up` removes it")
    assert not draft.changes


def test_a_dead_host_whose_volumes_are_unknown_is_not_replaced(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    found = status(draft, "n4")
    unknown = replace(found.hosts["n4"], swarm=swarm_check(draft.fleet.hosts["n4"], None, "not examined within 30 s"))
    (finding,) = heal(draft, replace(found, hosts={**found.hosts, "n4": unknown}))
    assert finding.what.endswith("No Swarm manager reports which volumes it has, so it stays")
    assert not draft.changes


def test_a_server_that_does_not_power_on_is_replaced_when_it_is_named(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    found = status(draft)
    dark = replace(found.hosts["n4"], power=Check("off", False), ready=Check("-"))
    found = replace(found, hosts={**found.hosts, "n4": dark})
    (finding,) = heal(draft, found)
    assert (finding.what.endswith("run `metalswarm heal n4`"), draft.changes) == (True, {})
    heal(draft, found, ["n4"])
    assert draft.changes["pools", "web", "hosts"] == ["n4", "n5", "n7"]
    assert draft.changes["hosts", "n4", "evict"]


def test_a_named_host_that_runs_leaves_in_order_with_its_data(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    old = FleetPlan.of(draft.fleet)
    heal(draft, status(draft, "n5", volumes=(VolumeStatus("shop_data", "blue", ("n1",)),)), ["n1", "n4"])
    assert draft.changes == {
        ("pools", "core", "hosts"): ["n2", "n3", "n6"],
        ("pools", "web", "hosts"): ["n5", "n7"],
        ("pools", "spare", "hosts"): ["n8", "n1", "n4"],
        ("clusters", "blue", "managers"): ["n6", "n2", "n3"],
    }
    (judged,) = judge_clusters(old, FleetPlan.of(after(tmp_path, settings(), draft))).values()
    assert judged.refused == ()


def test_a_named_host_must_be_in_service_and_the_network_in_order(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    with pytest.raises(InputError, match="HOST = n6: is not in service"):
        heal(draft, status(draft), ["n6"])
    with pytest.raises(PlanRefused, match="while most running hosts do not answer"):
        heal(draft, status(draft, "n1", "n2", "n3", "n4"), ["n4"])
    assert not draft.changes


def test_a_running_host_with_failing_hardware_is_replaced_only_on_request(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    found = status(draft)
    found = replace(found, hosts={**found.hosts, "n4": replace(found.hosts["n4"], hardware=Check("critical", False))})
    assert (heal(draft, found), draft.changes) == ([], {})
    heal(draft, found, ["n4"])
    assert "n4" not in draft.pools["web"]


def test_a_worker_with_failing_hardware_becomes_a_manager_last(tmp_path: Path) -> None:
    def promoted(**hardware: Check) -> str:
        draft = draft_of(tmp_path, **{name: {"protected": True} for name in ("n6", "n7", "n8")})
        found = status(draft, "n1")
        hosts = {name: replace(found.hosts[name], hardware=check) for name, check in hardware.items()}
        heal(draft, replace(found, hosts={**found.hosts, **hosts}))
        return draft.changes["clusters", "blue", "managers"][0]

    assert (promoted(), promoted(n4=Check("warning", False))) == ("n4", "n5")


def with_checks(found: FleetStatus, *names: str, **checks: Check) -> FleetStatus:
    return replace(found, hosts={**found.hosts, **{name: replace(found.hosts[name], **checks) for name in names}})


def test_a_working_node_without_ssh_is_powered_off_only_on_request(tmp_path: Path) -> None:
    draft = draft_of(tmp_path)
    banned = with_checks(status(draft, "n4"), "n4", power=Check("on", True), swarm=Check("worker", True))
    (finding,) = heal(draft, banned)
    assert (finding.what.endswith("run `metalswarm heal n4`"), draft.changes) == (True, {})
    heal(draft, banned, ["n4"])
    assert draft.changes["hosts", "n4", "fence"] == "bmc"


@pytest.mark.parametrize("state", ["not asked", "not examined"])
def test_a_host_that_could_not_be_asked_counts_neither_as_dead_nor_as_answering(tmp_path: Path, state: str) -> None:
    draft, unknown = draft_of(tmp_path), Check(state, False, "the login is slow")
    found = with_checks(status(draft), "n4", ready=unknown)
    assert heal(draft, found) == []
    (finding,) = heal(draft, found, ["n4"])
    assert "n4 could not be asked (the login is slow)" in finding.what
    assert heal(draft, with_checks(status(draft, "n5"), "n2", "n3", "n4", ready=unknown)) == []
    assert draft.changes == {}
