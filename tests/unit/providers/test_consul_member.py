from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from pulumi.output import Unknown

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.consul.spec import MemberResult, MemberSpec
from metalswarm.consul.state import MemberStatus
from metalswarm.providers.consul_member import ConsulMemberProvider
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document

PROVIDER = ConsulMemberProvider()
REPORT = MemberResult("n2", "blue", "dc1", "11111111-2222-5333-8444-555555555555", False, "1.15.4")


@pytest.fixture
def inputs(fleet):
    return arriving(host_inputs(MemberSpec, fleet, "n2", parent_id="n2/g1/ready"))


@pytest.fixture
def born(act, inputs):
    act("metalswarm.consul.join.ensure_member", REPORT)
    return arriving(PROVIDER.create(inputs).outs)


def test_what_was_made_is_what_is_read(act, fleet, inputs) -> None:
    ensure = act("metalswarm.consul.join.ensure_member", REPORT)
    made = PROVIDER.create(inputs)
    assert made.id == "n2/g1/ready/consul/blue"
    assert ensure.call_args.args[1] == MemberSpec.of(fleet, "n2"), "the settings' own wish, through the wire"
    outs = arriving(made.outs)
    assert not PROVIDER.diff(made.id, outs, inputs).changes
    act("metalswarm.consul.state.observe_member", MemberStatus("n2", True, serf="passing", leader="10.0.0.1:8300"))
    assert PROVIDER.read(made.id, outs).outs == outs


@pytest.mark.parametrize(("serf", "word"), [("critical", "critical"), (None, "absent")])
def test_a_member_that_is_not_seen_alive_is_drift(act, inputs, born, serf, word) -> None:
    act("metalswarm.consul.state.observe_member", MemberStatus("n2", True, serf=serf))
    seen = arriving(PROVIDER.read("x", born).outs)
    assert seen["membership"] == word
    assert PROVIDER.diff("x", seen, inputs).changes
    assert PROVIDER.diff("x", seen, inputs).replaces == []


@pytest.mark.parametrize("server", [True, False])
def test_a_member_that_is_what_nobody_asked_for_is_drift(act, inputs, born, server) -> None:
    assert inputs["server"] is False
    act("metalswarm.consul.state.observe_member", MemberStatus("n2", True, serf="passing", server=server))
    seen = arriving(PROVIDER.read("x", born).outs)
    assert seen["membership"] == ("server, wanted as client" if server else "passing")
    assert PROVIDER.diff("x", seen, inputs).changes is server


def test_a_certificate_near_its_end_and_an_unfinished_rotation_ask_for_an_update(act, inputs, born) -> None:
    near, far = ((datetime.now(UTC) + timedelta(days=days)).isoformat() for days in (170, 700))
    act("metalswarm.consul.state.observe_member", MemberStatus("n2", True, serf="passing", not_after=near))
    found = PROVIDER.diff("x", arriving(PROVIDER.read("x", born).outs), inputs)
    assert (found.changes, found.replaces) == (True, [])
    assert not PROVIDER.diff("x", {**born, "not_after": far}, inputs).changes
    assert PROVIDER.diff("x", {**born, "unfinished": "n3 cannot be reached"}, inputs).changes


def test_what_keeps_a_rotation_from_its_end_is_told_and_kept(act, inputs, told) -> None:
    act("metalswarm.consul.join.ensure_member", replace(REPORT, unfinished="the old CA stays in use: n3"))
    assert PROVIDER.create(inputs).outs["unfinished"] == "the old CA stays in use: n3"
    assert told.warnings == ["n2: the old CA stays in use: n3; the next `pulumi up` continues"]


@pytest.mark.parametrize(
    ("change", "replaced"),
    [
        ({"cluster": "green"}, ["cluster"]),
        ({"datacenter": "dc2"}, ["datacenter"]),
        ({"parent_id": Unknown()}, ["parent_id"]),
        ({"server": True}, []),
        ({"servers": {"n1": "10.0.0.1", "n2": "10.0.0.2"}}, []),
        ({"identity": {"ca": 1.0, "gossip": 2.0, "acl": 1.0}}, []),
    ],
)
def test_what_is_a_new_membership_and_what_an_update(inputs, born, change, replaced) -> None:
    found = PROVIDER.diff("x", born, {**inputs, **change})
    assert (found.changes, found.replaces) == (True, replaced)


def test_it_dissolves_with_its_cluster_or_its_stack_only(act, begin, inputs, born) -> None:
    remove = act("metalswarm.consul.leave.remove_member")
    PROVIDER.delete("x", born)
    assert remove.call_args.kwargs["destroying_cluster"], "no program asked for anything: a destroy"
    PROVIDER.check({}, inputs)
    PROVIDER.delete("x", born)
    assert not remove.call_args.kwargs["destroying_cluster"]
    wanted = document()
    del wanted["clusters"], wanted["pools"]["core"], wanted["consul"]
    begin(wanted)
    PROVIDER.check({}, {**inputs, "host": "n3"})
    PROVIDER.delete("x", born)
    assert remove.call_args.kwargs["destroying_cluster"]
    assert remove.call_args.args[1].servers == {"n1": "10.0.0.1"}
