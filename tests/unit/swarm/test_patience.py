from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.context import Context
from metalswarm.errors import ClusterError
from metalswarm.model.node import Node, Role
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.swarm.membership.gates import before_demotion, missing_managers
from metalswarm.swarm.state import View
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet


def node(name: str, **changes: object) -> Node:
    found = Node(
        id=f"id-{name}",
        name=name,
        wanted_role=Role.MANAGER,
        voter=True,
        reachable=True,
        leader=False,
        raft=f"{name}:2377",
        address=name,
        state="ready",
        availability="active",
        labels={},
        version=1,
        spec={},
    )
    return replace(found, **changes)


@pytest.fixture
def ctx(tmp_path: Path) -> Context:
    """Wants n1 alone as manager of blue; n2 works there."""
    return Context.open(small_fleet(tmp_path), Credentials.from_config({}, {}), Run())


def waits(ctx: Context, *nodes: Node, asked: str = "n1") -> str | None:
    return before_demotion(ctx, "blue", View("swarm", nodes), host="n2", node="id-n2", asked=asked)


def test_a_demotion_waits_for_whoever_takes_over(ctx: Context) -> None:
    assert waits(ctx, node("n1"), node("n2")) is None
    assert "n1" in str(waits(ctx, node("n1", reachable=False), node("n2")))
    assert "n1" in str(waits(ctx, node("n1", state="down"), node("n2")))
    assert "another manager" in str(waits(ctx, node("n1"), node("n2"), asked="n2"))


def test_a_demotion_waits_until_a_new_leader_has_heard_of_the_node(ctx: Context) -> None:
    assert "current leader" in str(waits(ctx, node("n1"), node("n2", state="unknown")))
    assert waits(ctx, node("n1"), node("n2", state="down")) is None


def test_a_lost_manager_is_not_waited_for(ctx: Context) -> None:
    lost = replace(ctx.fleet.hosts["n1"], lost=True)
    fleet = replace(ctx.fleet, hosts={**ctx.fleet.hosts, "n1": lost})
    seen = View("swarm", (node("n2"),))
    assert missing_managers(ctx, "blue", seen, but="n2") == ("n1",)
    assert missing_managers(replace(ctx, fleet=fleet), "blue", seen, but="n2") == ()


def test_nobody_waits_for_a_manager_that_was_demoted_by_hand_and_that_the_run_leaves_so(ctx: Context) -> None:
    worker = node("n1", wanted_role=Role.WORKER, voter=False, reachable=False)
    assert "n1" in str(waits(ctx, worker, node("n2"))), "its own link may come yet"
    settled = replace(ctx, _settled={"n1"})
    for seen in ((worker, node("n2")), (node("n2"),)):
        with pytest.raises(ClusterError, match="this run does not promote it") as told:
            waits(settled, *seen)
        assert told.value.next_step == "run `pulumi up --refresh`, which promotes n1 again"
    assert "n1" in str(waits(settled, node("n1", state="down"), node("n2"))), "one that is away comes back"
