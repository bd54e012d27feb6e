"""Edits of a living cluster that were cut short: the next `up` finishes them, or undoes what was begun."""

import pytest

from tests.lab import snapshot
from tests.lab.cluster_state import RUNNING, differences, wanted_clusters
from tests.lab.running_up import RunningUp, resume, unlock
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.root, pytest.mark.lab, pytest.mark.engine]

COVERS = ("providers", "metalswarm/runtime/provider", "metalswarm/swarm/membership/join.py")

stack = snapshot.stack

MANAGERS = ["n1", "n2", "n3"]
BEFORE = {**dict.fromkeys(MANAGERS, "manager"), "n4": "worker"}


def roles(stack: LabStack) -> dict[str, str]:
    return {name: node["role"] for name, node in stack.swarm_nodes().items()}


def voters(stack: LabStack) -> set[str]:
    return {server["Node"] for server in stack.consul("/v1/operator/raft/configuration")["Servers"]}


def has_link(stack: LabStack, link: str, host: str) -> bool:
    resources = stack.project.export().get("resources") or []
    return any(one["urn"].endswith(f"{link}::{host}") for one in resources)


def node_state(stack: LabStack, host: str) -> str:
    return stack.ssh(host, "docker info --format '{{.Swarm.LocalNodeState}}'", check=False)


def members(stack: LabStack) -> set[str]:
    return {member["Name"] for member in stack.consul("/v1/agent/members") if member["Status"] in RUNNING}


def kill_in_join(stack: LabStack, running: list[RunningUp], role: str) -> None:
    """Cut the `up` of the stack as it is short, with n5 in the swarm and no link that knows of it.

    With checkpoints, the state has the lower links of n5. Without them, the next run would only warn (tests/engine).
    """
    stack.project.environment["PULUMI_SKIP_CHECKPOINTS"] = "false"
    running.append(RunningUp(stack))
    running[0].until("SwarmNode n5 creating")
    running[0].kill()
    unlock(stack)
    # The join as far as the kill let it come, or as far as it could have.
    token = stack.docker("/swarm")["JoinTokens"][role]
    stack.ssh("n5", f"docker swarm join --token {token} {stack.address('n1')}:2377", check=False)
    wait_for("n5 is in the swarm", lambda: node_state(stack, "n5") == "active", seconds=60)
    assert not has_link(stack, "SwarmNode", "n5"), "no link knows of it"


def settled(stack: LabStack) -> dict[str, str]:
    """Bring the stack up, and again without a change; return the node ids of a cluster that is as the settings say."""
    stack.up().expect()
    assert set(stack.up().expect().changes) == {"same"}
    blue = wanted_clusters(stack.fleet)["blue"]
    wait_for("the cluster is as wanted", lambda: not differences(stack, blue))
    return {name: node["id"] for name, node in stack.swarm_nodes().items()}


def test_a_leave_that_was_interrupted_twice(stack: LabStack, running: list[RunningUp]) -> None:
    before = {name: node["id"] for name, node in stack.swarm_nodes().items()}
    stack.fleet["pools"]["ready"] = {"purpose": "ready", "hosts": [], "generation": 1}
    stack.move("n5", "ready")
    running.append(RunningUp(stack))
    running[0].until("SwarmNode n5 deleting")
    running[0].interrupt(seconds=30, times=2)
    wait_for("everything ended", lambda: not running[0].processes(), seconds=15)
    resume(stack)
    after = settled(stack)
    assert after == {name: before[name] for name in BEFORE}


def test_a_join_that_was_killed_and_is_taken_back(stack: LabStack, running: list[RunningUp]) -> None:
    stack.move("n5", "web")
    kill_in_join(stack, running, "Worker")
    stack.move("n5", "ready")
    stack.up().expect()
    assert roles(stack) == BEFORE
    assert len(stack.docker("/nodes")) == 4, "no node of the join is left"
    assert members(stack) == set(BEFORE)
    assert node_state(stack, "n5") == ""
    assert set(stack.up().expect().changes) == {"same"}


def test_a_node_that_no_link_knows_of_leaves_also_when_its_host_is_off(
    stack: LabStack, running: list[RunningUp]
) -> None:
    stack.move("n5", "web")
    stack.fleet["clusters"]["blue"]["managers"] = ["n1", "n2", "n5"]
    kill_in_join(stack, running, "Manager")
    stack.lab.host("n5").kill()
    stack.fleet["clusters"]["blue"]["managers"] = list(MANAGERS)
    stack.fleet["pools"]["web"]["hosts"].remove("n5")
    stack.up().expect()
    assert roles(stack) == BEFORE
    assert len(stack.docker("/nodes")) == 4
    assert voters(stack) == set(MANAGERS)
    stack.fleet["pools"]["ready"] |= {"hosts": ["n5"], "generation": 2}
    stack.up().expect()


def test_an_interrupted_join_and_the_state_from_before_it(stack: LabStack, running: list[RunningUp]) -> None:
    installs = stack.lab.host("n5").status().installs
    earlier = stack.project.checkpoint.read_bytes()
    stack.move("n5", "web")
    running.append(RunningUp(stack))
    running[0].until("SwarmNode n5 creating")
    assert running[0].interrupt(seconds=30)
    wait_for("everything ended", lambda: not running[0].processes(), seconds=15)
    nodes = settled(stack)

    # n5 is in the swarm, and the state knows nothing of it.
    stack.project.checkpoint.write_bytes(earlier)
    assert settled(stack) == nodes, "nobody joined again"
    assert stack.lab.host("n5").status().installs == installs


def test_a_change_of_role_that_was_interrupted_and_is_taken_back(stack: LabStack, running: list[RunningUp]) -> None:
    stack.fleet["clusters"]["blue"]["managers"] = ["n1", "n2", "n5"]
    running.append(RunningUp(stack))
    running[0].until("SwarmNode n5 updating")
    assert running[0].interrupt(seconds=20) != 0
    # As far as the interrupt let it come, or as far as it could have.
    stack.ssh("n1", "docker node promote n5")
    assert roles(stack)["n5"] == "manager"

    stack.fleet["clusters"]["blue"]["managers"] = list(MANAGERS)
    preview = stack.preview().expect()
    assert ("update", "SwarmNode", "n5") in stack.links(preview)
    stack.up().expect()
    assert roles(stack) == {**BEFORE, "n5": "worker"}
    assert voters(stack) == set(MANAGERS)
    assert members(stack) == {*BEFORE, "n5"}
    assert set(stack.up().expect().changes) == {"same"}


def test_a_role_that_was_changed_by_hand_is_seen_and_mended(stack: LabStack) -> None:
    stack.ssh("n1", "docker node promote n5")
    stack.refresh().expect()
    preview = stack.preview().expect()
    assert stack.links(preview) == [("update", "SwarmNode", "n5")]
    stack.up().expect()
    assert roles(stack)["n5"] == "worker"
    stack.refresh().expect()
    assert set(stack.up().expect().changes) == {"same"}
