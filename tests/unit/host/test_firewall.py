"""Firewalls between two hosts of a cluster, with real packet filters in two network namespaces."""

import shlex
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from types import SimpleNamespace

import pytest

from metalswarm.context import Context
from metalswarm.host.firewall import (
    Filter,
    blocked_by_peer,
    check_ports,
    needed_ports,
    observe_filter,
    open_advice,
    open_command,
)
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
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
    found = blocked_by_peer(*hosts, PORTS, lambda: ["10.75.0.3"])  # type: ignore[arg-type]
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
    assert "-A INPUT -s 10.75.0.3/32 -p esp -j ACCEPT" in hosts[1].run("iptables", "-S", "INPUT")
    for address, is_member in (("10.75.0.3", True), ("10.75.0.9", False)):
        hosts[0].run("sh", "-c", f"ip address flush dev eth0 && ip address add {address}/24 dev eth0")
        assert ("blocks 2377/tcp, 7946/tcp, 7946/udp, 4789/udp" in blocks(hosts)) is not is_member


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


@pytest.mark.parametrize(("member", "version", "ip"), [("10.0.0.1", 4, "ip"), ("fd00::1", 6, "ip6")])
def test_each_firewall_has_its_command(tmp_path: Path, member: str, version: int, ip: str) -> None:
    for program in ("firewall-cmd", "ufw", "nft"):
        (tmp_path / program).symlink_to("/bin/echo")

    def calls(seen: Filter) -> list[str]:
        command = open_command(seen, ("2377/tcp", "4789/udp"), [member])
        return subprocess.check_output(["/bin/sh", "-c", command], env={"PATH": str(tmp_path)}, text=True).splitlines()

    assert calls(Filter("firewalld", "public")) == [
        f"--zone=public --add-rich-rule=rule family=ipv{version} source address={member} {part} accept{lasting}"
        for part in ("port port=2377 protocol=tcp", "port port=4789 protocol=udp", "protocol value=esp")
        for lasting in (" --permanent", "")
    ]
    assert calls(Filter("ufw")) == [
        f"allow proto {protocol} from {member} to any{port}"
        for protocol, port in (("tcp", " port 2377"), ("udp", " port 4789"), ("esp", ""))
    ]
    assert calls(Filter("nft", "inet filter input")) == [
        f"insert rule inet filter input {ip} saddr {member} {part} accept"
        for part in ("tcp dport { 2377 }", "udp dport { 4789 }", "meta l4proto esp")
    ]
    assert calls(Filter()) == []


def test_the_firewall_of_the_configuration_is_repaired_by_an_update() -> None:
    advice = open_advice(Filter(managed=True), PORTS, ["10.0.0.1"], host="n2", peer="n1")
    assert advice.startswith("run `pulumi up --refresh`")


def test_ports_follow_the_role_of_a_host(tmp_path: Path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["swarm"]["data_path_port"] = 4790
    fleet = small_fleet(tmp_path, wanted)
    everywhere = {"2376/tcp", "7946/tcp", "7946/udp", "4790/udp", "8301/tcp", "8301/udp", "8477/tcp"}
    assert set(needed_ports(fleet, fleet.hosts["n2"])) == everywhere
    assert set(needed_ports(fleet, fleet.hosts["n1"])) >= everywhere | {"2377/tcp", "8300/tcp"}
    assert needed_ports(fleet, fleet.hosts["n3"]) == ()


@pytest.mark.root
@pytest.mark.parametrize("is_member", [True, False], ids=["a member with all ports closed", "a keeper outside"])
def test_the_ports_of_features_are_tested_and_opened(hosts, tmp_path, monkeypatch, is_member) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["backup"] = {"volumes": {"to": ["n1", "n2"]}}
    if is_member:
        wanted["clusters"]["blue"]["floating"] = {"address": "10.75.0.100", "pools": ["core"]}
    else:
        wanted["pools"]["core"]["hosts"], wanted["pools"]["engines"]["hosts"] = ["n1"], ["n2"]
    by_name = {host.access.host: host for host in hosts}
    fleet = small_fleet(tmp_path, wanted, **{name: {"address": host.access.address} for name, host in by_name.items()})
    monkeypatch.setattr(Context, "ssh", SimpleNamespace(connect=lambda access, **_: by_name[access.host]))
    ctx = Context.open(fleet, Credentials.from_config({}, {}), Run(), pins=dict.fromkeys(by_name, "key"))
    hosts[1].run("iptables", "-A", "INPUT", "-j", "REJECT", "--reject-with", "icmp-host-prohibited")

    (fault,) = check_ports(ctx, hosts[1])
    hosts[1].run("sh", "-c", shlex.split(fault.next_step.split("`")[1])[-1])
    assert check_ports(ctx, hosts[1]) == ()
    rules = hosts[1].run("iptables", "-S", "INPUT").replace("-p 112", "-p vrrp")
    assert "8477" in rules
    assert ("-s 10.75.0.1/32 -p vrrp -j ACCEPT" in rules) is is_member


@pytest.mark.parametrize(
    ("kind", "rule"),
    [("firewalld", "protocol value=vrrp"), ("ufw", "to 224.0.0.0/24"), ("nft", "l4proto 112"), ("", "IP protocol 112")],
)
def test_each_firewall_has_advice_for_vrrp(kind: str, rule: str) -> None:
    advice = open_advice(Filter(kind), ["vrrp"], ["10.0.0.1"], host="n2", peer="n1")
    assert rule in advice
    assert "esp" not in advice


@pytest.mark.parametrize("kind", ["nft", "iptables", "ufw", "firewalld"])
def test_with_two_firewalls_the_update_comes_before_rules_by_hand(kind: str) -> None:
    advice = open_advice(Filter(kind, managed=True), PORTS, ["10.0.0.1"], host="n2", peer="n1")
    assert advice.startswith("run `pulumi up --refresh`")
    assert advice.endswith("Otherwise, " + open_advice(Filter(kind), PORTS, ["10.0.0.1"], host="n2", peer="n1"))


@pytest.mark.root
def test_the_packet_counter_of_the_floating_address_is_no_firewall(hosts: tuple[Host, Host]) -> None:
    chain = "{ chain heard { type filter hook input priority 1000; }; }"
    hosts[1].run("nft", f"table ip metalswarm_floating {chain}")
    assert observe_filter(hosts[1]).kind == ""
    hosts[1].run("nft", f"table ip site {chain}")
    assert observe_filter(hosts[1]).where == "ip site heard"
