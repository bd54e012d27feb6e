"""Comparison of what a node and its swarm keep since they were created with the host and the settings of today."""

import json
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.model.node import Role
from metalswarm.settings.access import Access
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.ssh.process import Completed
from metalswarm.swarm.addresses import NodeAddresses, advertise_address, find_move, observe_move
from metalswarm.swarm.spec import NodeSpec
from metalswarm.swarm.state import SwarmState
from metalswarm.wait import Run
from tests.unit.settings.test_layout import fleet
from tests.unit.settings.test_routing import IPV6

PRESENT = {"10.0.0.4": "eth0", "10.5.0.4": "eth1", "172.17.0.1": "docker0"}


def spec(address: str = "10.0.0.4", *, interface: str | None = None, keep: bool = False) -> NodeSpec:
    access = Access("n4", address, 22, "root", "default", False)
    return NodeSpec("n4", access, "blue", Role.WORKER, SwarmSpec(interface=interface), keep=keep)


@pytest.mark.parametrize(
    ("advertised", "data_path", "wanted", "difference"),
    [
        ("10.0.0.4", "10.0.0.4", spec(), ""),
        ("10.0.0.4", "", spec(), ""),
        ("10.0.0.3", "10.0.0.3", spec(), "advertises 10.0.0.3, wanted 10.0.0.4"),
        ("10.0.0.4", "10.0.0.4", spec("10.5.0.4"), "advertises 10.0.0.4, wanted 10.5.0.4"),
        ("10.0.0.4", "10.0.0.4", spec(interface="eth1"), "advertises 10.0.0.4, wanted eth1"),
        ("10.5.0.4", "10.5.0.4", spec(interface="eth1"), ""),
        ("10.0.0.4", "10.5.0.4", spec(), ""),
        ("10.0.0.4", "10.5.0.3", spec(), "expects overlay traffic at 10.5.0.3, which the host no longer has"),
        ("10.5.0.4", "", spec(keep=True), ""),
        ("10.5.0.3", "", spec(keep=True), "advertises 10.5.0.3, wanted 10.0.0.4"),
        ("10.0.0.4", "", spec("n4.example.net"), ""),
        ("192.0.2.4", "192.0.2.4", spec("192.0.2.4"), ""),
    ],
    ids=[
        "as joined", "without a data path address", "new address", "other network card", "other interface",
        "same interface", "overlay traffic on another card", "new address of that card", "kept engine",
        "kept engine with a new address", "name in the inventory", "address translation",
    ],
)  # fmt: skip
def test_a_node_is_compared_with_its_host_and_the_settings(
    advertised: str, data_path: str, wanted: NodeSpec, difference: str
) -> None:
    assert find_move(NodeAddresses(advertised, data_path, PRESENT), wanted) == difference


@pytest.mark.parametrize(
    "seen",
    [
        NodeAddresses("10.0.0.4", "eth1", PRESENT),
        NodeAddresses("10.0.0.4", "10.5.0.4:4789", PRESENT),
        NodeAddresses("10.0.0.4:2377", "", PRESENT),
        NodeAddresses("10.0.0.4", "10.5.0.4", {}),
    ],
)
def test_addresses_in_an_unknown_form_make_no_node_leave(seen: NodeAddresses) -> None:
    assert find_move(seen, spec()) == ""


@pytest.mark.parametrize(
    ("stored", "difference"),
    [
        (json.dumps({"AdvertiseAddr": "10.0.0.4:2377", "DataPathAddr": "10.5.0.3"}), "expects overlay traffic at"),
        ("", ""),
        ("\0\0", ""),
    ],
    ids=["whole", "emptied by a power cut", "zeroed by a power cut"],
)
def test_the_data_path_address_comes_from_the_file_of_the_engine(stored: str, difference: str) -> None:
    class Host:
        def info(self) -> dict[str, Any]:
            swarm = {"LocalNodeState": "active", "NodeAddr": "10.0.0.4"}
            return {"Name": "n4", "DockerRootDir": "/srv/165536.165536", "Swarm": swarm}

        def script(self, text: str, path: str) -> Completed:
            assert path == "/srv/165536.165536/swarm/docker-state.json"
            lines = "".join(f"{name} {address}\n" for address, name in PRESENT.items())
            return Completed(0, f"{lines}\n{stored}", "")

    host: Any = Host()
    assert observe_move(host, host, spec()).startswith(difference or "")
    assert bool(observe_move(host, host, spec())) is bool(difference)


def test_the_settings_of_a_swarm_are_compared_with_those_of_its_creation() -> None:
    said = {"ID": "s", "DefaultAddrPool": ["10.0.0.0/8"], "SubnetSize": 24, "DataPathPort": 4790}
    wanted = SwarmSpec(address_pool="172.30.0.0/16", subnet_size=26)
    assert SwarmState.of(said).differences(wanted) == (
        "swarm.address_pool is 10.0.0.0/8 since its creation, wanted 172.30.0.0/16; restore the setting",
        "swarm.subnet_size is 24 since its creation, wanted 26; restore the setting",
        "swarm.data_path_port is 4790 since its creation, wanted 4789; restore the setting",
    )
    assert SwarmState.of({"ID": "s", "DefaultAddrPool": None, "DataPathPort": 0}).differences(SwarmSpec()) == ()


@pytest.mark.parametrize(("network", "advertised"), [({}, "eno1"), ({"ipv6": IPV6}, "10.0.0.2")])
def test_an_interface_with_ipv6_is_advertised_by_its_ipv4_address(tmp_path, network, advertised) -> None:
    ssh = SimpleNamespace(run=lambda _: Completed(0, "2: eno1    inet 10.0.0.2/24 scope global eno1\n", ""))
    pool = SimpleNamespace(connect=lambda access, deadline: ssh)
    ctx = SimpleNamespace(fleet=fleet(tmp_path, network=network), run=Run(), ssh=pool)
    node = NodeSpec("n2", ctx.fleet.hosts["n2"].access, "blue", Role.WORKER, SwarmSpec(interface="eno1"))
    assert advertise_address(ctx, node) == advertised
