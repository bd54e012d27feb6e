from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from unittest.mock import ANY

import pytest
from pulumi.output import Unknown

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.model.node import Role
from metalswarm.providers.swarm_node import SwarmNodeProvider
from metalswarm.rollout.change import Change
from metalswarm.runtime.provider.process import process
from metalswarm.ssh.pool import SshPool
from metalswarm.swarm.membership import join
from metalswarm.swarm.plan import BirthRecord, LeaveThenJoin, LocalState, decide_join
from metalswarm.swarm.spec import SILENT, NodeResult, NodeSpec, NodeStatus, wanted_labels
from metalswarm.swarm.state import Local, View
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import OWNER, document
from tests.unit.swarm.test_patience import node

PROVIDER = SwarmNodeProvider()
REPORT = NodeResult("swarm1", "node1", Role.MANAGER, "10.0.0.1", "tcp://10.0.0.1:2475")


@pytest.fixture
def inputs(fleet):
    ids = {"parent_id": "n1/g1/ready/docker/blue", "consul": "n1/g1/ready/consul/blue"}
    return arriving(host_inputs(NodeSpec, fleet, "n1", **ids, host_key="ssh-ed25519 AAAA"))


@pytest.fixture
def born(act, inputs):
    act("metalswarm.runtime.command.saved_state.read_state", {"deployment": None})
    act("metalswarm.swarm.membership.join.ensure_node", REPORT)
    return arriving(PROVIDER.create(inputs).outs)


def test_what_was_made_is_what_is_read(act, fleet, inputs) -> None:
    ensure = act("metalswarm.swarm.membership.join.ensure_node", REPORT)
    made = PROVIDER.create(inputs)
    assert made.id == "n1/g1/ready/docker/blue/swarm/blue"
    spec = ensure.call_args.args[1]
    assert (spec.role, spec.swarm, spec.labels) == (Role.MANAGER, fleet.clusters["blue"].swarm, {})
    outs = arriving(made.outs)
    assert outs["node_id"] == "node1"
    assert not PROVIDER.diff(made.id, outs, inputs).changes
    act(
        "metalswarm.swarm.managers.observe_node",
        NodeStatus("active", "node1", "swarm1", Role.MANAGER, "ready", "active", wanted_labels({}, "n1")),
    )
    assert PROVIDER.read(made.id, outs).outs == outs


LABELS = wanted_labels({}, "n1")


@pytest.mark.parametrize(
    ("found", "seen"),
    [
        ({"availability": "drain"}, "availability drain, wanted active"),
        ({"labels": {**LABELS, "metalswarm.host": "n9"}}, "changed labels: metalswarm.host"),
        ({"state": None, "availability": None, "labels": {}, "removed": True}, "removed from its swarm"),
        ({"local": SILENT, "node": None}, "not a member: its engine does not answer"),
    ],
)
def test_a_node_that_somebody_drained_relabelled_or_removed_is_drift(act, inputs, born, found, seen) -> None:
    whole = NodeStatus("active", "node1", "swarm1", Role.MANAGER, "ready", "active", LABELS)
    act("metalswarm.swarm.managers.observe_node", replace(whole, **found))
    outs = arriving(PROVIDER.read("x", born).outs)
    assert outs["membership"] == seen
    assert PROVIDER.diff("x", outs, inputs).changes


def test_a_node_left_drained_by_a_removal_that_was_given_up_is_drift(act, inputs, born) -> None:
    seen = NodeStatus("active", "node1", "swarm1", Role.MANAGER, "ready", "drain", {"metalswarm.drained": "active"})
    act("metalswarm.swarm.managers.observe_node", seen)
    outs = arriving(PROVIDER.read("x", born).outs)
    assert PROVIDER.diff("x", outs, inputs).changes


def test_a_role_that_was_changed_by_hand_is_drift(act, inputs, born) -> None:
    act(
        "metalswarm.swarm.managers.observe_node",
        NodeStatus("active", "node1", "swarm1", Role.WORKER, "ready", "active"),
    )
    outs = arriving(PROVIDER.read("x", born).outs)
    assert outs["membership"] == "worker, wanted as manager"
    found = PROVIDER.diff("x", outs, inputs)
    assert (found.changes, found.replaces) == (True, [])


def test_a_node_with_an_old_address_is_drift_and_settings_that_its_swarm_lacks_are_named(
    act, inputs, born, told, monkeypatch
) -> None:
    seen = NodeStatus("active", "node1", "swarm1", Role.MANAGER, "ready", "active")
    moved = replace(seen, moved="advertises 10.0.0.9, wanted eth0", differences=("swarm.subnet_size is 24",))
    act("metalswarm.swarm.managers.observe_node", moved)
    outs = arriving(PROVIDER.read("x", born).outs)
    assert outs["membership"] == "moved: advertises 10.0.0.9, wanted eth0"
    changes: list[Change] = []
    monkeypatch.setattr(process.preview, "note_change", changes.append)
    assert PROVIDER.diff("x", outs, inputs).changes
    lines = [line for change in changes for line in change.disrupts]
    again = "the manager leaves its swarm and joins again, unless the quorum needs it"
    assert lines == [f"{again} (moved: advertises 10.0.0.9, wanted eth0)"]
    assert told.warnings == ["blue: swarm.subnet_size is 24"]


@pytest.mark.parametrize(
    ("last", "edit", "moves"),
    [
        ({}, {"labels": {"tier": "web"}}, False),
        ({"membership": "moved: advertises 10.77.0.11, wanted 10.88.0.11"}, {"labels": {"tier": "web"}}, True),
        ({"access": "10.77.0.11"}, {}, True),
        ({"node_id": None}, {}, False),
    ],
    ids=["label edit", "difference seen by a refresh", "inventory address changed in this edit", "lost state"],
)
def test_a_node_joins_again_only_if_the_preview_names_it(
    act, begin, monkeypatch, last: dict[str, Any], edit: dict[str, Any], moves: bool
) -> None:
    """The address of n2 in the inventory is new, and its swarm still has the old one."""
    wanted = document()
    wanted["clusters"]["blue"]["swarm"]["interface"] = None
    fleet = begin(wanted, n2={"address": "10.88.0.11"})
    inputs = arriving(host_inputs(NodeSpec, fleet, "n2", parent_id="n2/g1/ready/docker/blue", consul="n2/g1/consul"))
    outs = {**inputs, "swarm_id": "swarm1", "node_id": "id-n2", "membership": "member", **last}
    if "access" in last:
        outs["access"] = {**inputs["access"], "address": last["access"]}
    outs = {key: value for key, value in outs.items() if value is not None}

    decided = []
    local = Local("n2", LocalState.ACTIVE, "id-n2", "swarm1", Role.WORKER)
    nodes = (node("n1"), node("n2", wanted_role=Role.WORKER, voter=False))

    @contextmanager
    def look(member: Any) -> Iterator[Any]:
        yield BirthRecord("n1", "swarm1"), local, (SimpleNamespace(host="n1"), View("swarm1", nodes))

    def step(member: Any, deadline: object) -> NodeResult:
        with member._look() as looked:
            decided.append(decide_join(member._state(*looked)))
        return REPORT

    monkeypatch.setattr(SshPool, "connect", lambda *_, **__: None)
    monkeypatch.setattr(join, "DockerApi", lambda ssh: nullcontext())
    monkeypatch.setattr(join, "OwnEngine", lambda *_: SimpleNamespace(look=lambda: local, error_seconds=0.0))
    monkeypatch.setattr(join._Member, "_look", look)
    monkeypatch.setattr(join._Member, "_step", step)
    act("metalswarm.swarm.membership.join.read_data_folder")
    act("metalswarm.swarm.membership.join.refuse_lost_membership")
    act("metalswarm.swarm.membership.join.observe_move", "advertises 10.77.0.11, wanted 10.88.0.11")
    changes: list[Change] = []
    monkeypatch.setattr(process.preview, "note_change", changes.append)

    PROVIDER.diff("x", outs, {**inputs, **edit})
    assert any("leaves its swarm and joins again" in line for one in changes for line in one.disrupts) is moves
    PROVIDER.update("x", outs, {**inputs, **edit})
    assert [isinstance(one, LeaveThenJoin) for one in decided] == [moves]


@pytest.mark.parametrize(
    "seen", [NodeStatus("inactive", None, None, None), NodeStatus("active", "node2", "swarm1", Role.WORKER)]
)
def test_a_node_that_left_or_is_another_is_drift(act, inputs, born, seen) -> None:
    act("metalswarm.swarm.managers.observe_node", seen)
    outs = arriving(PROVIDER.read("x", born).outs)
    assert outs["membership"] == f"not a member: {seen.local}"
    found = PROVIDER.diff("x", outs, inputs)
    assert (found.changes, found.replaces) == (True, [])


@pytest.mark.parametrize(
    ("change", "replaced"),
    [
        ({"cluster": "green"}, ["cluster"]),
        ({"parent_id": Unknown(), "consul": Unknown()}, ["consul", "parent_id"]),
        ({"role": "worker"}, []),
        ({"labels": {"tier": "web"}}, []),
        ({"host_key": Unknown()}, None),
    ],
)
def test_what_is_a_new_membership_and_what_an_update(inputs, born, change, replaced) -> None:
    found = PROVIDER.diff("x", born, {**inputs, **change})
    assert found.changes is (replaced is not None)
    assert found.replaces == (replaced or [])


def test_it_leaves_in_order_while_its_cluster_is_wanted(act, begin, inputs, born) -> None:
    remove = act("metalswarm.swarm.membership.leave.ensure_removed")
    PROVIDER.delete("x", born)
    assert remove.call_args.kwargs == {
        "destroying_cluster": True,
        "dead": False,
        "abandon_data": False,
        "vacate": ANY,
    }
    begin(None, n1={"lost": True})
    PROVIDER.check({}, inputs)
    PROVIDER.delete("x", born)
    assert remove.call_args.kwargs == {
        "destroying_cluster": False,
        "dead": True,
        "abandon_data": False,
        "vacate": ANY,
    }


@pytest.mark.parametrize("more", [{"keep": True}, {"availability": "drain"}])
def test_what_is_left_out_at_its_default_is_seen_when_it_goes(act, inputs, more) -> None:
    ensure = act("metalswarm.swarm.membership.join.ensure_node", REPORT)
    outs = arriving(PROVIDER.create({**inputs, **more}).outs)
    spec = ensure.call_args.args[1]
    assert (spec.keep, spec.availability) == (more.get("keep", False), more.get("availability", "active"))
    assert not PROVIDER.diff("x", outs, {**inputs, **more}).changes
    found = PROVIDER.diff("x", outs, inputs)
    assert (found.changes, found.replaces) == (True, [])
    again = arriving(PROVIDER.update("x", outs, inputs).outs)
    assert not PROVIDER.diff("x", again, inputs).changes


def test_what_its_pool_says_of_a_stuck_drain_is_known_when_it_leaves(act, begin, inputs, born) -> None:
    said = {**inputs, "on_stuck": "force"}
    assert (PROVIDER.diff("x", born, said).changes, PROVIDER.diff("x", born, said).replaces) == (True, [])
    outs = arriving(PROVIDER.update("x", born, said).outs)
    assert PROVIDER.diff("x", outs, inputs).changes, "said no more, it must not stay behind"
    remove = act("metalswarm.swarm.membership.leave.ensure_removed")
    PROVIDER.delete("x", outs)
    assert remove.call_args.args[1].on_stuck == "force"


def test_the_swarm_of_before_is_left_only_where_the_only_manager_joins_anew(act, inputs, born) -> None:
    ensure = act("metalswarm.swarm.membership.join.ensure_node", REPORT)
    PROVIDER.update("x", born, inputs)
    assert ensure.call_args.args[1].former is None
    assert not PROVIDER.diff("x", born, inputs).changes
    rejoin = {**inputs, "rejoin": "n1/g2"}
    assert PROVIDER.diff("x", born, rejoin).changes
    assert PROVIDER.diff("x", born, rejoin).replaces == []
    PROVIDER.update("x", born, rejoin)
    assert ensure.call_args.args[1].former == born["swarm_id"]


def test_the_only_manager_is_given_up_by_name_and_in_a_new_life_only(act, begin, inputs, born) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["override"] = ["last"]
    begin(wanted)
    remove = act("metalswarm.swarm.membership.leave.ensure_removed")
    PROVIDER.check({}, {**inputs, "host": "n2"})
    PROVIDER.delete("x", {**born, "host": "n1"})
    assert remove.call_args.kwargs["abandon_data"] is False, "it leaves the program"
    PROVIDER.check({}, {**inputs, "host": "n1"})
    PROVIDER.delete("x", {**born, "host": "n1"})
    assert remove.call_args.kwargs["abandon_data"] is True


def test_where_nothing_is_to_be_changed_nobody_waits_for_a_change(fleet, inputs, born) -> None:
    PROVIDER.diff("x", born, {**inputs, "role": "worker"})
    assert not process.ctx(OWNER).is_settled("n1")
    PROVIDER.diff("x", born, inputs)
    assert process.ctx(OWNER).is_settled("n1")


def test_only_a_node_of_the_last_update_must_have_its_data(act, inputs, born) -> None:
    ensure = act("metalswarm.swarm.membership.join.ensure_node", REPORT)
    PROVIDER.update("x", born, inputs)
    assert ensure.call_args.args[1].known
    PROVIDER.create(inputs)
    assert not ensure.call_args.args[1].known, "a reinstalled host has no data yet"
