import pytest
from pulumi.output import Unknown

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.errors import PlanRefused
from metalswarm.providers.manager_node import ManagerNodeProvider
from metalswarm.stackengine.ring import ManagerNodeStatus
from metalswarm.stackengine.spec import ManagerNodeResult, ManagerNodeSpec
from tests.unit.providers.wire import arriving

PROVIDER = ManagerNodeProvider()
UP = "n2/g1/ready/docker/blue/swarm/blue"


@pytest.fixture
def inputs(fleet):
    return arriving(host_inputs(ManagerNodeSpec, fleet, "n2", parent_id=UP))


@pytest.fixture
def born(act, inputs):
    act("metalswarm.stackengine.node.ensure_manager_node", ManagerNodeResult("n2", "blue", False, "1.0.0"))
    return arriving(PROVIDER.create(inputs).outs)


def test_what_was_made_is_what_is_read(act, fleet, inputs) -> None:
    ensure = act("metalswarm.stackengine.node.ensure_manager_node", ManagerNodeResult("n2", "blue", False, "1.0.0"))
    made = PROVIDER.create(inputs)
    assert made.id == f"{UP}/manager/stackengine"
    assert ensure.call_args.args[1] == ManagerNodeSpec.of(fleet, "n2"), "the settings' own wish, through the wire"
    outs = arriving(made.outs)
    assert not PROVIDER.diff(made.id, outs, inputs).changes
    act("metalswarm.stackengine.ring.observe_manager_node", ManagerNodeStatus("n2", True, "1.0.0", registered=True))
    assert PROVIDER.read(made.id, outs).outs == outs


def test_a_node_that_the_ring_does_not_know_is_drift(act, inputs, born) -> None:
    act("metalswarm.stackengine.ring.observe_manager_node", ManagerNodeStatus("n2", True))
    found = PROVIDER.diff("x", arriving(PROVIDER.read("x", born).outs), inputs)
    assert (found.changes, found.replaces) == (True, [])


@pytest.mark.parametrize(
    ("change", "replaced"),
    [
        ({"parent_id": Unknown()}, ["parent_id"]),
        ({"driver": "none"}, ["driver"]),
        ({"admin": True}, []),
        ({"key": "new"}, []),
    ],
)
def test_what_is_a_new_node_and_what_an_update(inputs, born, change, replaced) -> None:
    found = PROVIDER.diff("x", born, {**inputs, **change})
    assert (found.changes, found.replaces) == (True, replaced)


def test_it_is_deregistered_while_its_cluster_is_wanted(act, inputs, born) -> None:
    remove = act("metalswarm.stackengine.node.remove_manager_node")
    PROVIDER.check({}, inputs)
    PROVIDER.delete("x", born)
    assert remove.call_args.kwargs == {"destroying_cluster": False}


def test_the_first_link_to_go_asks_whether_services_need_the_node(act, inputs, born) -> None:
    remove = act("metalswarm.stackengine.node.remove_manager_node")
    refuse = act(
        "metalswarm.swarm.membership.needed.refuse_needed_host",
        PlanRefused("services of blue may run on no other node"),
    )
    PROVIDER.check({}, {**inputs, "host": "n9"})
    with pytest.raises(PlanRefused):
        PROVIDER.delete("x", born)
    assert refuse.call_args.args[1:3] == ("blue", "n2")
    remove.assert_not_called()
