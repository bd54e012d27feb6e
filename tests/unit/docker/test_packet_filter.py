"""Docker's rules in a real packet filter, before and after somebody removes them."""

import os
from collections.abc import Iterator
from contextlib import nullcontext
from itertools import repeat
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from metalswarm.docker.api import EngineSilent
from metalswarm.docker.packet_filter import find_lost_rules
from tests.unit.host.namespaces import Host, two_hosts

pytestmark = pytest.mark.root

# As Docker 26 writes them.
RULES = """
iptables -N DOCKER-USER
iptables -A FORWARD -j DOCKER-USER
iptables -t nat -N DOCKER
iptables -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
"""


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Host]:
    """A host with a bridge of Docker, and this process as its engine."""
    answer_with(monkeypatch, {"ServerVersion": "26.1.5+dfsg1"})
    (tmp_path / "systemctl").write_text(f"#!/bin/sh\necho {os.getpid()}\n")
    (tmp_path / "systemctl").chmod(0o755)
    with two_hosts() as (host, _):
        host.programs = tmp_path
        host.run("ip", "link", "add", "docker0", "type", "bridge")
        host.run("sh", "-ec", RULES)
        yield host


def answer_with(monkeypatch: pytest.MonkeyPatch, info: dict[str, Any] | EngineSilent) -> None:
    api = Mock(**{"info.side_effect": repeat(info)})
    monkeypatch.setattr("metalswarm.docker.packet_filter.DockerApi", lambda _ssh: nullcontext(api))


def lost(host: Host, *, kept: bool = False) -> str:
    found = find_lost_rules(host, kept=kept)  # type: ignore[arg-type]
    return f"{found}; {found.next_step}" if found else ""


@pytest.mark.parametrize(
    ("command", "chains"),
    [("iptables -F", "(filter FORWARD)"), ("iptables -t nat -F", "(nat PREROUTING)"),
     ("iptables -F; iptables -t nat -F; iptables -X; iptables -t nat -X", "(filter FORWARD, nat PREROUTING)")],
)  # fmt: skip
def test_rules_that_somebody_removed_are_missed(host: Host, command: str, chains: str) -> None:
    assert lost(host) == ""
    host.run("sh", "-ec", command)
    assert chains in lost(host)
    assert lost(host).endswith("; run `pulumi up --refresh`, which drains n1 and restarts Docker there")
    assert "; run `metalswarm ssh n1 'systemctl restart docker'`, which restarts the" in lost(host, kept=True)


def test_an_engine_without_networks_needs_no_rules(host: Host) -> None:
    host.run("sh", "-ec", "iptables -F; ip link delete docker0")
    assert lost(host) == ""


@pytest.mark.parametrize(
    ("info", "is_lost"),
    [
        ({"ServerVersion": "29.8.1", "FirewallBackend": {"Driver": "iptables"}}, True),
        ({"ServerVersion": "29.8.1", "FirewallBackend": {"Driver": "iptables+firewalld"}}, True),
        ({"ServerVersion": "29.8.1", "FirewallBackend": {"Driver": "nftables"}}, False),
        ({"ServerVersion": "31.0.0", "FirewallBackend": {"Driver": "something new"}}, False),
        ({"ServerVersion": "31.0.0"}, False),
        (EngineSilent("no answer"), False),
    ],
)
def test_only_an_engine_that_is_known_to_use_iptables_has_lost_rules(
    host: Host, monkeypatch: pytest.MonkeyPatch, info: dict[str, Any] | EngineSilent, is_lost: bool
) -> None:
    answer_with(monkeypatch, info)
    host.run("iptables", "-F")
    assert bool(lost(host)) is is_lost
