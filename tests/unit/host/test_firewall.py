"""Firewalls between two hosts of a cluster, with real packet filters in two network namespaces."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from metalswarm.host.firewall import Filter, blocked_by_peer, needed_ports, open_command
from tests.unit.host.namespaces import Host, two_hosts
from tests.unit.small_fleet import document, small_fleet

PORTS = ("2377/tcp", "7946/tcp", "7946/udp", "4789/udp")


@pytest.fixture
def hosts(monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[Host, Host]]:
    monkeypatch.setattr("metalswarm.host.firewall._SECOND_SECONDS", 5)
    with two_hosts() as hosts:
        yield hosts


def blocks(hosts: tuple[Host, Host]) -> str:
    """Return what the first host finds out about the second one."""
    found = blocked_by_peer(*hosts, PORTS)  # type: ignore[arg-type]
    return f"{found}\n{found.next_step}" if found else ""


@pytest.mark.root
@pytest.mark.parametrize("listening", [(), PORTS], ids=["before the cluster", "in the cluster"])
def test_open_ports_are_no_finding(hosts: tuple[Host, Host], listening: Sequence[str]) -> None:
    with hosts[1].listening(listening):
        assert blocks(hosts) == ""


@pytest.mark.root
@pytest.mark.parametrize(
    "rule", [("-P", "INPUT", "DROP"), ("-A", "INPUT", "-j", "REJECT", "--reject-with", "icmp-host-prohibited")]
)
def test_a_firewall_is_named_before_the_cluster_runs_and_the_command_opens_it(
    hosts: tuple[Host, Host], rule: Sequence[str]
) -> None:
    hosts[1].run("iptables", *rule)
    found = blocks(hosts)
    assert "a firewall blocks 2377/tcp, 7946/tcp, 7946/udp, 4789/udp from n1 to n2" in found
    *typed, command = shlex.split(found.split("`")[1])
    assert typed == ["metalswarm", "ssh", "n2"]
    assert "--dports 7946,4789 -j ACCEPT" in command
    hosts[1].run("sh", "-c", command)
    assert blocks(hosts) == ""
    assert "-A INPUT -p esp -j ACCEPT" in hosts[1].run("iptables", "-S", "INPUT")


@pytest.mark.root
def test_a_port_that_answers_late_is_not_blocked(hosts: tuple[Host, Host], monkeypatch: pytest.MonkeyPatch) -> None:
    hosts[1].run("iptables", "-A", "INPUT", "-p", "tcp", "-j", "DROP")
    script = hosts[0].script

    def then_answering(*arguments: str, **options: object) -> object:
        done = script(*arguments, **options)
        hosts[1].run("iptables", "-F", "INPUT")
        return done

    monkeypatch.setattr(hosts[0], "script", then_answering)
    with hosts[1].listening(PORTS):
        assert blocks(hosts) == ""


@pytest.mark.root
@pytest.mark.parametrize("how", [("DROP",), ("REJECT",), ("REJECT", "--reject-with", "tcp-reset")])
def test_a_closed_port_of_a_running_cluster_is_named(hosts: tuple[Host, Host], how: Sequence[str]) -> None:
    hosts[1].run("iptables", "-A", "INPUT", "-p", "tcp", "--dport", "7946", "-j", *how)
    with hosts[1].listening(PORTS):
        assert "blocks 7946/tcp from" in blocks(hosts)


@pytest.mark.parametrize(
    ("seen", "command"),
    [(Filter("firewalld", "public"),
      "firewall-cmd --permanent --zone=public --add-port=2377/tcp --add-port=4789/udp --add-protocol=esp && "
      "firewall-cmd --zone=public --add-port=2377/tcp --add-port=4789/udp --add-protocol=esp"),
     (Filter("ufw"), "ufw allow 2377/tcp && ufw allow 4789/udp && ufw allow proto esp from any to any"),
     (Filter("nft", "inet filter input"),
      "nft insert rule inet filter input tcp dport '{ 2377 }' accept && "
      "nft insert rule inet filter input udp dport '{ 4789 }' accept && "
      "nft insert rule inet filter input meta l4proto esp accept"),
     (Filter(), "")],
)  # fmt: skip
def test_each_firewall_has_its_command(seen: Filter, command: str) -> None:
    assert open_command(seen, ("2377/tcp", "4789/udp")) == command


def test_ports_follow_the_role_of_a_host(tmp_path: Path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["swarm"]["data_path_port"] = 4790
    fleet = small_fleet(tmp_path, wanted)
    everywhere = {"2376/tcp", "7946/tcp", "7946/udp", "4790/udp", "8301/tcp", "8301/udp"}
    assert set(needed_ports(fleet, fleet.hosts["n2"])) == everywhere
    assert set(needed_ports(fleet, fleet.hosts["n1"])) >= everywhere | {"2377/tcp", "8300/tcp"}
    assert needed_ports(fleet, fleet.hosts["n3"]) == ()
