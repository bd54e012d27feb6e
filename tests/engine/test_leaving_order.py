"""A host that moves to another cluster: Pulumi removes its node, its Consul agent and its engine, in this order."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Project
from tests.unit.small_fleet import document, write_inventory
from tests.waiting import gone, wait_for

pytestmark = pytest.mark.engine

NODE = ["is out of the ring", "swarm: drain"]
MOVE = [
    *NODE,
    "is out of Consul",
    "engine is stopped",
    "engine runs",
    "is in Consul",
    "is in the swarm",
    "is in the ring",
]
# Here the agent follows the engine only when the new engine runs.
MOVE_AFTER_RELEASE = [*NODE, *MOVE[3:5], MOVE[2], *MOVE[5:]]


def settings(n2: str) -> dict[str, Any]:
    """Return settings of the clusters blue and green; `n2` is the one to which this host belongs."""
    wanted = document()
    blue = wanted["clusters"]["blue"] | {"backup": {"automatic": False}}
    green = {**blue, "managers": ["n3"], "consul": {"datacenter": "dc2"}, "swarm": {"address_pool": "172.31.0.0/16"}}
    usual = {"purpose": "swarm", "generation": 1}
    hosts = {"blue": ["n1"], "green": ["n3"]}
    hosts[n2].append("n2")
    pools = {name: {**usual, "cluster": name, "hosts": members} for name, members in hosts.items()}
    return {**wanted, "clusters": {"blue": blue, "green": green}, "pools": pools}


AS_RELEASED = """
from metalswarm.components.internal import fleet

with_engines = fleet.ConsulCluster
fleet.ConsulCluster = lambda *given: with_engines(*given[:5])
"""
"""Program of release 4067d1b, in which Consul agents did not depend on engines: both only follow the node."""


@pytest.fixture(
    scope="module",
    params=[
        pytest.param("", id="state of today"),
        pytest.param(AS_RELEASED, id="state of 4067d1b", marks=pytest.mark.full),
    ],
)
def built(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path):
    """Give the stack before the move, and the expected steps."""
    stack = create_stack(tmp_path_factory.mktemp("built") / "project", pulumi_bin)
    write_inventory(stack.folder, **{f"n{number}": {"blank": True} for number in range(1, 6)})
    stack.config({"metalswarm:fleet": json.dumps(settings("blue"))})
    program = (stack.folder / "__main__.py").read_text()
    stack.write(request.param + program)
    stack.up().expect()
    stack.write(program)
    stack.config({"metalswarm:fleet": json.dumps(settings("green"))})
    return stack, MOVE_AFTER_RELEASE if request.param else MOVE


@pytest.fixture
def move(built, tmp_path: Path) -> Callable[..., Any]:
    """Give a function that runs the update in which n2 moves from blue to green."""
    stack = built[0].copy(tmp_path / "project")

    def up(**variables: str) -> Any:
        (stack.folder / "steps").unlink()
        stack.environment |= variables
        outcome = stack.up()
        for name in variables:
            del stack.environment[name]
        return outcome

    up.stack, up.steps = stack, built[1]
    return up


def steps(stack: Project) -> list[str]:
    """List what was done to n2, without what every removal from a swarm has beside the drain."""
    lines = (stack.folder / "steps").read_text().splitlines()
    done = [line.removeprefix("n2 ") for line in lines if line.startswith("n2 ")]
    return [line for line in done if line in MOVE]


def test_each_layer_is_removed_when_the_one_above_is_gone(move) -> None:
    move().expect()
    assert steps(move.stack) == move.steps


def test_a_host_that_cannot_leave_its_swarm_keeps_its_consul_agent_and_its_engine(move) -> None:
    stuck = move.stack.folder / "stuck"
    stuck.touch()
    move().expect(ok=False)
    assert steps(move.stack) == NODE[:1]
    stuck.unlink()
    move().expect()
    assert steps(move.stack) == move.steps


def test_a_killed_move_goes_on_where_it_was(move) -> None:
    folder = move.stack.folder
    move(KILL_AT="n2 swarm: drain", KILL="engine").expect(ok=False)
    assert steps(move.stack) == NODE
    wait_for("the provider server has ended", lambda: gone(folder / "reached"))
    (folder / "reached").unlink()
    move.stack.run("cancel", "--yes", "--stack", "dev").expect()
    move().expect()
    assert [step for step in steps(move.stack) if step not in NODE] == move.steps[2:]
