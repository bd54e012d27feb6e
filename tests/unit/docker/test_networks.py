"""Networks that Docker creates by itself: which ones, and whom they would cut off."""

import ipaddress
import os
import subprocess

import pytest

from metalswarm.docker.networks import _SCRIPT, changes_networks, cut_off, parse_routes
from metalswarm.settings.checking.networks import bridges, free_pools


def networks(*texts: str) -> list[ipaddress.IPv4Network]:
    return [ipaddress.IPv4Network(text) for text in texts]


@pytest.mark.parametrize(
    ("daemon", "reserved", "expected"),
    [
        ({}, [], ["docker0 172.17.0.0/16", "docker_gwbridge 172.18.0.0/16"]),
        # Like dockerd: a network of the host's own interfaces is left out, also a small part of a pool.
        ({}, ["172.17.5.0/24"], ["docker0 172.18.0.0/16", "docker_gwbridge 172.19.0.0/16"]),
        ({}, ["172.16.0.0/12"], ["docker0 192.168.0.0/20", "docker_gwbridge 192.168.16.0/20"]),
        ({"bip": "192.168.5.9/24"}, ["192.168.5.0/24"], ["docker0 192.168.5.0/24", "docker_gwbridge 172.17.0.0/16"]),
        ({"fixed-cidr": "10.1.0.0/24"}, [], ["docker0 10.1.0.0/24", "docker_gwbridge 172.17.0.0/16"]),
        ({"bridge": "none"}, [], ["docker_gwbridge 172.17.0.0/16"]),
        (
            {"default-address-pools": [{"base": "10.1.0.0/23", "size": 24}]},
            [],
            ["docker0 10.1.0.0/24", "docker_gwbridge 10.1.1.0/24"],
        ),
        (
            {"default-address-pools": [{"base": "10.1.0.0/23", "size": 24}]},
            ["10.1.0.0/24"],
            ["docker0 10.1.1.0/24", "docker_gwbridge None"],
        ),
    ],
)
def test_networks_of_the_first_start(daemon: dict, reserved: list[str], expected: list[str]) -> None:
    made = bridges(daemon, networks(*reserved), in_swarm=True)
    assert [f"{bridge.name} {bridge.subnet}" for bridge in made] == expected
    assert all(bridge.name == "docker0" for bridge in bridges(daemon, networks(*reserved), in_swarm=False))


HEAD = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"
DEFAULT = "eth0\t00000000\t01004E0A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
LINK = "eth0\t00004E0A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n"
OWN = "docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n"
# 172.17.5.0/24 through a gateway
OFFICE = "eth0\t000511AC\t01004E0A\t0003\t0\t0\t0\t00FFFFFF\t0\t0\t0\n"


def test_routes_of_a_host() -> None:
    found = parse_routes(HEAD + DEFAULT + LINK + OWN + OFFICE)
    assert [(str(route.to), route.direct) for route in found] == [
        ("0.0.0.0/0", False),
        ("10.78.0.0/24", True),
        ("172.17.5.0/24", False),
    ]


def test_an_operator_behind_the_default_route_would_be_cut_off_by_docker0() -> None:
    made = bridges({}, networks("10.78.0.0/24"), in_swarm=True)
    reached = {"the operator": "172.17.5.1", "n2": "10.78.0.12", "n3": "n3.example.net", "n4": "fd00::4"}
    found = cut_off(made, parse_routes(HEAD + DEFAULT + LINK), reached)
    assert [(bridge.name, name) for bridge, name in found] == [("docker0", "the operator (172.17.5.1)")]


def test_a_longer_route_keeps_the_way_to_the_operator() -> None:
    made = bridges({}, networks("10.78.0.0/24"), in_swarm=True)
    assert cut_off(made, parse_routes(HEAD + DEFAULT + LINK + OFFICE), {"the operator": "172.17.5.1"}) == ()


def test_only_a_change_of_the_networks_is_checked_on_a_running_engine() -> None:
    assert not changes_networks(None, '{"log-level": "warn"}')
    assert not changes_networks('{"bip": "10.1.0.1/24"}', '{"bip": "10.1.0.1/24", "mtu": 1400}')
    assert changes_networks('{"bip": "10.1.0.1/24"}', '{"bip": "10.2.0.1/24"}')
    assert changes_networks("{", "{}")


def test_the_suggested_pool_is_free() -> None:
    assert "172.26.0.0/16" in free_pools([])
    assert "10.214.0.0/16" in free_pools([ipaddress.ip_address("172.26.3.1")])
    assert "192.168.192.0/18" in free_pools([ipaddress.ip_address("172.26.3.1")], networks("10.0.0.0/8"))


def test_the_client_is_found_above_a_shell_without_its_environment() -> None:
    """`sudo` removes SSH_CONNECTION."""
    inner = ["env", "-i", "PATH=/usr/bin:/bin", "sh", "-euc", _SCRIPT]
    above = ["sh", "-c", '"$@"; exit $?', "sh", *inner]
    environment = {**os.environ, "SSH_CONNECTION": "192.0.2.7 50000 192.0.2.1 22"}
    done = subprocess.run(above, env=environment, capture_output=True, text=True, check=True)
    assert "client 192.0.2.7" in done.stdout.splitlines()
