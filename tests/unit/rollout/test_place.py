"""Who of a pool is away, and how long somebody waits for them."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.cluster.rollout_state.plan import Neighbours, slot_of
from metalswarm.cluster.rollout_state.slots import WaveStopped
from metalswarm.context import Context
from metalswarm.model.node import Node, Role
from metalswarm.rollout.reinstall import await_host
from metalswarm.rollout.slots import await_slot, away_hosts
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.swarm.state import View
from metalswarm.wait import Pending, Run
from tests.unit.small_fleet import document, small_fleet


@pytest.fixture
def ctx(tmp_path: Path) -> Iterator[Context]:
    wanted = document()
    wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n5"]
    fleet = small_fleet(tmp_path, wanted)
    fleet = replace(fleet, deadlines=replace(fleet.deadlines, swarm=1))
    with Context.open(fleet, Credentials.from_config({}, {}), Run()) as ctx:
        yield ctx


def node(name: str, **changes: object) -> Node:
    return Node(f"id-{name}", name, address="10.0.0.9", **changes)  # type: ignore[arg-type]


N5_AWAY = Neighbours(frozenset({"n5"}))
MANAGER = node("n1", wanted_role=Role.MANAGER, voter=True, reachable=True)


@pytest.mark.parametrize(
    ("nodes", "away"),
    [
        ([MANAGER, node("n2"), node("n5")], set()),
        ([MANAGER, node("n2", state="down"), node("n5", availability="drain")], {"n2", "n5"}),
        ([replace(MANAGER, reachable=False), node("n2")], {"n1", "n5"}),
        ([MANAGER, node("n2", state="down"), node("n2"), node("n5")], set()),
    ],
    ids=[
        "all serve",
        "down and drained",
        "a manager out of reach, a host in no swarm",
        "a former incarnation is down",
    ],
)
def test_who_does_not_serve_is_away(ctx: Context, nodes: list[Node], away: set[str]) -> None:
    assert away_hosts(ctx, "n2", View("s", tuple(nodes))) == away


def test_a_host_on_hold_is_known_to_be_away(ctx: Context) -> None:
    held = {**ctx.fleet.hosts, "n5": replace(ctx.fleet.hosts["n5"], hold="RMA")}
    ctx = replace(ctx, fleet=replace(ctx.fleet, hosts=held))
    assert away_hosts(ctx, "n2", View("s", (MANAGER, node("n2")))) == frozenset()


def test_nobody_waits_for_ever_for_a_host_that_nothing_is_done_about(ctx: Context) -> None:
    slot = slot_of(ctx.fleet, "n2")
    assert slot is not None
    with pytest.raises(WaveStopped, match="could not spare this host") as stopped:
        await_slot(ctx, slot, lambda: Neighbours(frozenset({"n5"})))
    assert "n5 of pool core: not ready" in str(stopped.value)
    with pytest.raises(WaveStopped, match="could not spare this host"):
        await_slot(ctx, slot, lambda: Pending("1 of 3 managers are reachable"))
    assert not ctx.slots.holds("n2")


def test_a_host_that_is_worked_on_is_waited_for(ctx: Context) -> None:
    slot = slot_of(ctx.fleet, "n2")
    assert slot is not None
    looks: list[int] = []

    def look() -> Neighbours:
        looks.append(1)
        return Neighbours(frozenset({"n5"} if len(looks) < 5 else ()))

    with ctx.slots.under_way("n5"):
        await_slot(ctx, slot, look)  # five looks, half a second apart, outlast the deadline of one second
    assert ctx.slots.holds("n2")


def test_a_stopped_host_does_not_wait_for_one_that_waits_for_it(ctx: Context) -> None:
    """Both are to be reinstalled, and at most one may be unavailable."""
    n2, n5 = slot_of(ctx.fleet, "n2"), slot_of(ctx.fleet, "n5")
    assert n2 is not None
    assert n5 is not None
    with ctx.slots.waiting(n2):
        assert ctx.slots.take(n2, N5_AWAY) == Pending("n5 is unavailable; pool core: at most 1 at once")
        assert ctx.slots.take(n5, really=False) is True
        assert ctx.slots.take(n5, N5_AWAY) is True
        assert isinstance(ctx.slots.take(n2), Pending)
        ctx.slots.done("n5")
        assert ctx.slots.take(n2) is True


def test_a_host_of_no_pool_waits_for_nobody(ctx: Context) -> None:
    await_host(ctx, "n9")
    assert not ctx.slots.holds("n9")
