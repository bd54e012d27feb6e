"""Hosts that were reset, died or only half died: no stale node stays, and other hosts keep running."""

import pytest

from lab.bmc.client import PowerAct
from metalswarm.consul.removed import CHECK_UNIT
from tests.engine.project import Outcome
from tests.lab import snapshot
from tests.lab.cluster_state import RUNNING
from tests.lab.stack import LabStack, warnings
from tests.waiting import wait_for

pytestmark = [pytest.mark.root, pytest.mark.lab, pytest.mark.engine]

COVERS = (
    "metalswarm/machine/fencing.py",
    "metalswarm/cluster/rollout_state",
    "metalswarm/swarm",
    "metalswarm/runtime/provider/presence.py",
)

stack = snapshot.stack


def everywhere(stack: LabStack) -> dict[str, list[str]]:
    """List the members as the swarm, Consul and the container manager see them."""
    nodes = stack.docker("/nodes")
    return {
        "swarm": sorted(node["Description"]["Hostname"] for node in nodes),
        "managers": sorted(node["Description"]["Hostname"] for node in nodes if node.get("ManagerStatus")),
        "gossip": sorted(one["Name"] for one in stack.consul("/v1/agent/members") if one["Status"] in RUNNING),
        "catalogue": sorted(one["Node"] for one in stack.consul("/v1/catalog/nodes")),
        "raft": sorted(one["Node"] for one in stack.consul("/v1/operator/raft/configuration")["Servers"]),
        "controller": sorted(one["name"] for one in stack.stackengine("/api/nodes")),
    }


def members(managers: str, workers: str) -> dict[str, list[str]]:
    every, voters = sorted((managers + " " + workers).split()), sorted(managers.split())
    swarm = dict.fromkeys(("swarm", "gossip", "catalogue", "controller"), every)
    return {**swarm, "managers": voters, "raft": voters}


def said(outcome: Outcome, words: str) -> bool:
    return any(words in event["message"] for event in outcome.diagnostics()) or words in outcome.output


@pytest.mark.job("returning")
def test_a_dead_manager_on_hold_is_evicted_and_comes_back_as_new(stack: LabStack) -> None:
    assert everywhere(stack) == members("n1 n2 n3", "n4 n5")
    before = stack.swarm_nodes()["n2"]["id"]
    stack.lab.host("n2").kill()
    stack.lab.host("n2").unplug()
    stack.fleet["hosts"]["n2"] = {"hold": "RMA 4711", "evict": True}
    words = "n2 is evicted while on hold; 2 of 3 managers remain, none may fail"
    assert said(stack.preview().expect(), words)
    outcome = stack.up().expect()
    assert {(link, name) for _, link, name in stack.links(outcome)} == {
        ("FleetPlan", "dev"), ("Power", "n2"), ("ConsulMember", "n2"), ("SwarmNode", "n2"), ("ManagerNode", "n2"),
    }  # fmt: skip
    assert everywhere(stack) == members("n1 n3", "n4 n5")
    assert set(stack.up("--refresh").expect().changes) == {"same"}, "it is not dialled, and evicted once"

    stack.lab.host("n2").plug()
    assert not stack.lab.host("n2").power_is_on(), "the update after the hold switches it on"
    stack.lab.host("n2").power(PowerAct.ON)
    stack.lab.host("n2").wait_for_ssh()
    stack.ssh("n2", f"systemctl start {CHECK_UNIT}")  # waits for the job of the boot
    assert stack.ssh("n2", "systemctl show -P ExecMainStartTimestampMonotonic consul") == "0", "its agent never ran"
    assert everywhere(stack) == members("n1 n3", "n4 n5"), "its old disk does not bring it back"
    stack.lab.host("n2").power(PowerAct.OFF)
    wait_for("n2 is off", lambda: not stack.lab.host("n2").power_is_on())
    del stack.fleet["hosts"]["n2"]
    assert stack.touched(stack.up().expect()) == {"n2", "dev"}
    wait_for("n2 everywhere, once", lambda: everywhere(stack) == members("n1 n2 n3", "n4 n5"))
    assert stack.swarm_nodes()["n2"]["id"] != before
    assert set(stack.up().expect().changes) == {"same"}


@pytest.mark.job("returning")
def test_hosts_reset_behind_our_back_time_out_are_told_and_come_back(stack: LabStack) -> None:
    host = stack.lab.host("n4")
    host.reset_counter()
    host.set_boot("pxe")
    host.kill()
    host.power(PowerAct.ON)
    stack.ssh("n5", "docker swarm leave")
    host.wait_for_ssh()

    def states() -> tuple[str, str, str]:
        nodes, checks = stack.swarm_nodes(), stack.consul("/v1/health/node/n4")
        serf = next((check["Status"] for check in checks if check["CheckID"] == "serfHealth"), "")
        return nodes["n4"]["state"], nodes["n5"]["state"], serf

    # The original promise: nobody has to tell the swarm.
    wait_for("both down by themselves", lambda: states() == ("down", "down", "critical"), seconds=120)
    assert stack.refresh().expect().changes.get("update"), "the refresh shows both"
    outcome = stack.up().expect()
    assert stack.touched(outcome) == {"n5"}
    assert stack.swarm_nodes()["n5"]["state"] == "ready"
    assert warnings(outcome, "run `metalswarm doctor n4`")

    stack.fleet["hosts"]["n4"] = {"generation": 2}
    outcome = stack.up().expect()
    assert stack.touched(outcome) == {"n4", "dev"}
    wait_for("both back, once", lambda: everywhere(stack) == members("n1 n2 n3", "n4 n5"))
    assert {node["state"] for node in stack.swarm_nodes().values()} == {"ready"}
    assert set(stack.up("--refresh").expect().changes) == {"same"}


@pytest.mark.job("returning")
def test_a_dead_host_fails_alone_and_the_next_up_does_only_what_is_missing(stack: LabStack) -> None:
    stack.lab.host("n4").kill()
    stack.lab.host("n4").unplug()
    stack.fleet["docker"]["daemon"] = {"debug": False, "max-concurrent-downloads": 4}
    # With one at a time, n5 would have to come before the swarm misses n4.
    stack.fleet["pools"]["web"]["max_unavailable"] = 2
    for pool in ("core", "web"):
        stack.fleet["pools"][pool]["labels"] = {"floor": "2"}
    outcome = stack.up().expect(ok=False)
    failed = {event["urn"].split("::")[-1] for event in outcome.diagnostics("error") if event.get("urn")}
    assert failed <= {"n4", "metalswarm-dev"}, outcome.output
    assert said(outcome, "n4: stopped at DockerEngine")
    labels = {name: node["labels"].get("floor") for name, node in stack.swarm_nodes().items()}
    assert labels == {"n1": "2", "n2": "2", "n3": "2", "n5": "2", "n4": None}

    # A refresh sees that it is dark, and the next `up` says so although it changes nothing there.
    stack.lab.host("n4").plug()
    stack.lab.host("n4").power(PowerAct.ON)
    stack.lab.host("n4").wait_for_ssh()
    outcome = stack.up().expect()
    assert set(stack.links(outcome)) == {("update", "DockerEngine", "n4"), ("update", "SwarmNode", "n4")}


@pytest.mark.full
def test_a_half_dead_manager_is_fenced_and_another_takes_its_place(stack: LabStack) -> None:
    # Its engine and Consul agent still run, only SSH is gone. Removed from the settings, it must not go on working.
    stack.ssh("n3", "systemctl disable --now ssh.socket ssh.service", check=False)
    wait_for("nobody answers by SSH", lambda: not stack.lab.host("n3").ssh_answers())
    assert stack.lab.host("n3").power_is_on()
    stack.move("n6", "core")
    stack.fleet["pools"]["core"]["hosts"].remove("n3")
    for voters in (stack.fleet["clusters"]["blue"], stack.fleet["clusters"]["blue"]["manager"]):
        key = "managers" if "managers" in voters else "nodes"
        voters[key] = ["n1", "n2", "n6"]
    outcome = stack.up().expect()
    assert stack.touched(outcome) >= {"n3", "n6"}
    assert said(outcome, "n3: does not answer; its BMC reports power off"), outcome.output
    assert not stack.lab.host("n3").power_is_on()
    wait_for("n6 in its place", lambda: everywhere(stack) == members("n1 n2 n6", "n4 n5"))
    assert not [name for name in stack.project.resources() if name == "n3"]
    assert set(stack.up().expect().changes) == {"same"}


@pytest.mark.full
def test_a_manager_dead_with_its_bmc_goes_when_all_call_it_down_and_its_machine_is_told(stack: LabStack) -> None:
    dead = stack.fleet["clusters"]["blue"]["managers"][-1]
    stack.lab.host(dead).kill()
    stack.lab.host(dead).unplug()
    stack.fleet["pools"]["core"]["hosts"].remove(dead)
    stack.fleet["clusters"]["blue"]["managers"] = ["n1", "n2", "n4"]
    stack.fleet["clusters"]["blue"]["manager"]["nodes"] = ["n1", "n2", "n4"]
    outcome = stack.up().expect(ok=False)
    assert said(outcome, f"{dead}: does not answer, and its power could not be cut"), outcome.output
    wait_for("the cluster is rid of it", lambda: everywhere(stack) == members("n1 n2 n4", "n5"))
    errors = [event["message"] for event in outcome.diagnostics("error") if event.get("urn", "").endswith(f"::{dead}")]
    assert errors
    assert all("its services may still run" in error and "lost: true" in error for error in errors), errors

    stack.inventory["hosts"][dead]["lost"] = True
    stack.up().expect()
    assert dead not in stack.project.resources()
    assert set(stack.up().expect().changes) == {"same"}
