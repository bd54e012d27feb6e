"""Changes of hardware: another server with the same name, a moved BMC, the loss of the only manager."""

import selectors
import shutil
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from lab.api import Lab
from lab.bmc.client import PowerAct
from tests.engine.project import Outcome
from tests.lab.labs import fresh_hosts, small_lab
from tests.lab.stack import LabStack, failure, marker, ready_stack
from tools.pulumi import pulumi

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/machine", "metalswarm/host", "providers", "metalswarm/runtime/provider")


@contextmanager
def moved_bmc(address: str, target: Callable[[], tuple[str, int]]) -> Iterator[int]:
    """Forward datagrams between a free port of `address` and the BMC that `target` returns; yield the port.

    :param address: loopback address.
    """
    front = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    front.bind((address, 0))
    back: dict[socket.socket, tuple[str, int]] = {}
    by_peer: dict[tuple[str, int], socket.socket] = {}
    ended, waker = socket.socketpair()
    poll = selectors.DefaultSelector()
    for each in (front, ended):
        poll.register(each, selectors.EVENT_READ)

    def serve() -> None:
        while True:
            for key, _ in poll.select():
                if key.fileobj is ended:
                    return
                if key.fileobj is front:
                    data, peer = front.recvfrom(65535)
                    if peer not in by_peer:
                        by_peer[peer] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
                        by_peer[peer].connect(target())
                        back[by_peer[peer]] = peer
                        poll.register(by_peer[peer], selectors.EVENT_READ)
                    by_peer[peer].send(data)
                else:
                    assert isinstance(key.fileobj, socket.socket)
                    front.sendto(key.fileobj.recv(65535), back[key.fileobj])

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    try:
        yield int(front.getsockname()[1])
    finally:
        waker.send(b"x")
        thread.join(5)
        for each in (front, ended, waker, *back):
            each.close()


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab() as lab:
        yield lab


def boots(stack: LabStack, lab: Lab, host: str) -> tuple[object, ...]:
    """Read the values that any power action changes."""
    status = lab.host(host).status()
    return stack.ssh(host, "cat /proc/sys/kernel/random/boot_id"), status.installs, status.power


def entry_of(lab: Lab, machine: str, **more: object) -> dict[str, object]:
    """Make the inventory entry of a lab's host."""
    spec = lab.spec.machine(machine)
    bmc = {"address": str(spec.bmc), "port": spec.bmc_port, "credentials": "default"}
    return {"address": str(spec.address), "bmc": bmc, "macs": [spec.mac], **more}


def outputs(stack: LabStack, link: str, host: str) -> dict[str, object]:
    (found,) = [r for r in stack.project.export()["resources"] if r["urn"].endswith(f":{link}::{host}")]
    return dict(found["outputs"])


def test_a_bmc_moves_in_place_and_other_metal_needs_a_raised_generation(lab: Lab, tmp_path: Path) -> None:
    fresh_hosts(lab)
    stack = ready_stack(tmp_path / "project", lab, "n1")
    stack.inventory["hosts"] = {"n1": entry_of(lab, "n1")}
    stack.up().expect()
    before, guid = boots(stack, lab, "n1"), outputs(stack, "BootDevice", "n1")["bmc_guid"]
    assert len(str(guid)) == 32

    # Another address, port and credential profile: two updates, and nothing is switched.
    login = lab.bmc_login
    stack.project.environment["METALSWARM_BMC_MOVED"] = f"{login.user}:{login.password}"
    spec = lab.spec.machine("n1")
    with moved_bmc("127.0.70.99", lambda: (str(spec.bmc), spec.bmc_port)) as port:
        bmc = {"address": "127.0.70.99", "port": port, "credentials": "moved"}
        stack.inventory["hosts"] = {"n1": entry_of(lab, "n1", bmc=bmc)}
        moved = stack.up().expect()
        assert stack.links(moved) == [("update", "BootDevice", "n1"), ("update", "Power", "n1")]
        assert set(stack.up().expect().changes) == {"same"}
        assert boots(stack, lab, "n1") == before
        assert outputs(stack, "BootDevice", "n1")["bmc_guid"] == guid

        # The BMC of another machine under the name: told by its GUID, and left as it is.
        other = entry_of(lab, "n3")
        lab.host("n3").set_boot("disk", lasting=True)
        stack.inventory["hosts"] = {"n1": entry_of(lab, "n1", bmc=other["bmc"])}
        error = failure(stack.up(), "n1", "BootDevice")
        assert "belongs to another machine than before" in error
        assert f"was {guid}" in error
        assert (lab.host("n3").status().boot, lab.host("n3").status().power) == ("disk (lasting)", False)
        lab.host("n3").set_boot("none")

        # Other metal altogether: refused at preview, in words; with a raised generation the old one makes room.
        stack.inventory["hosts"] = {"n1": other}
        refused = stack.preview()
        assert not refused.ok
        assert (
            f"n1: the inventory describes another server under this name (MACs {spec.mac} became {other['macs'][0]})"
            in refused.output
        )
        assert "set `hosts.n1.generation: 2` in the stack file, which installs the new server" in refused.output
        stack.fleet["hosts"] = {"n1": {"generation": 2}}
        stack.inventory["hosts"] = {"n1": {**other, "blank": True}}
        stack.up().expect()
        assert not lab.host("n1").status().power, "the old server is off"
        assert lab.host("n3").status().power
        assert (marker(stack, "n3")["host"], marker(stack, "n3")["generation"]) == ("n1", 2)
        assert outputs(stack, "BootDevice", "n1")["bmc_guid"] not in ("", guid)
        assert set(stack.up().expect().changes) == {"same"}
        stack.destroy().expect()


def test_a_machine_that_has_taken_the_address_of_a_bmc_is_not_switched_off(lab: Lab, tmp_path: Path) -> None:
    fresh_hosts(lab)
    stack = ready_stack(tmp_path / "project", lab, "n1")
    for pool in stack.fleet["pools"].values():
        pool["on_destroy"] = "off"
    holder = lab.spec.machine("n1")
    with moved_bmc("127.0.70.97", lambda: (str(holder.bmc), holder.bmc_port)) as port:
        stack.inventory["hosts"] = {"n1": entry_of(lab, "n1", bmc={"address": "127.0.70.97", "port": port})}
        stack.up().expect()
        holder = lab.spec.machine("n3")
        lab.host("n3").power(PowerAct.ON)
        destroyed = stack.destroy(unforeseen=["not done: n1: power off"])
        assert said(destroyed.expect(), "its power is not changed")
    assert lab.host("n3").status().power


@pytest.fixture
def pair(lab: Lab, tmp_path: Path) -> LabStack:
    """Make a stack with n1 as manager and n2 as worker."""
    fresh_hosts(lab)
    stack = LabStack(tmp_path / "project", pulumi(), lab)
    blue = stack.fleet["clusters"]["blue"]
    blue["managers"] = ["n1"]
    blue.get("consul", {}).pop("servers", None)
    blue.get("manager", {}).pop("nodes", None)
    core = {"purpose": "swarm", "cluster": "blue", "hosts": ["n1", "n2"], "generation": 1, "on_destroy": "off"}
    stack.fleet["pools"] = {"core": core}
    stack.fleet.pop("hosts", None)
    stack.fleet["deadlines"] |= {"evict": 20, "probe": 8}
    stack.inventory["hosts"] = {name: entry_of(lab, name, blank=True) for name in ("n1", "n2", "n3")}
    return stack


def nodes(stack: LabStack) -> dict[str, tuple[str, str]]:
    """List role and state of the nodes by host name; fail if a name is listed twice."""
    listed = stack.docker("/nodes")
    found = {node["Description"]["Hostname"]: (node["Spec"]["Role"], node["Status"]["State"]) for node in listed}
    assert len(found) == len(listed), "ghosts"
    return found


def assert_whole(stack: LabStack) -> None:
    assert nodes(stack) == {"n1": ("manager", "ready"), "n2": ("worker", "ready")}
    assert {member["Node"] for member in stack.consul("/v1/catalog/nodes")} == {"n1", "n2"}
    assert {node["name"] for node in stack.stackengine("/api/nodes")} == {"n1", "n2"}


def said(outcome: Outcome, line: str) -> bool:
    return any(line in str(event) for event in outcome.events) or line in outcome.output


@pytest.mark.full
def test_a_dead_worker_makes_room_for_other_metal_and_the_only_manager_is_given_up_by_name(
    pair: LabStack, lab: Lab
) -> None:
    stack = pair
    stack.up().expect()
    assert_whole(stack)
    old = stack.docker("/info")["Swarm"]["Cluster"]["ID"]

    # n2 is unplugged, and another server stands in its place, with its BMC elsewhere: nobody asks the old one.
    dead, spec = lab.host("n2"), lab.spec.machine("n2")
    dead.kill()
    shutil.rmtree(spec.machine_directory / "disk")
    stack.inventory["hosts"]["n2"]["macs"] = ["52:54:00:99:99:99"]
    assert "n2: the inventory describes another server under this name" in stack.preview().output
    stack.inventory["hosts"]["n2"]["macs"] = [spec.mac]
    with moved_bmc("127.0.70.98", lambda: (str(spec.bmc), spec.bmc_port)) as port:
        stack.inventory["hosts"]["n2"]["bmc"] |= {"address": "127.0.70.98", "port": port}
        stack.fleet["hosts"] = {"n2": {"generation": 2}}
        stack.fleet.setdefault("limits", {})["renew"] = ["blank/n2@2"]  # the first installation has used it up
        stack.up().expect()
        assert_whole(stack)
        give_up_the_only_manager(stack, old)
        stack.destroy().expect()


def give_up_the_only_manager(stack: LabStack, old: str) -> None:
    """Reinstall the only manager: refused without an override; with it, the worker joins the new swarm."""
    stack.fleet["hosts"]["n1"] = {"generation": 2}
    refused = stack.preview()
    assert not refused.ok
    assert "all Swarm managers would be removed or reinstalled in one update (n1)" in refused.output
    stack.fleet["clusters"]["blue"]["override"] = ["last"]
    rejoin = stack.up().expect()
    assert said(rejoin, "blue: last overridden: all Swarm managers would be removed or reinstalled in one update (n1)")
    assert_whole(stack)
    assert stack.docker("/info")["Swarm"]["Cluster"]["ID"] != old
    assert ("update", "SwarmNode", "n2") in stack.links(rejoin)

    # Taken back, it changes nothing.
    del stack.fleet["clusters"]["blue"]["override"]
    assert stack.touched(stack.up().expect()) == set()
    assert set(stack.up("--refresh").expect().changes) == {"same"}
