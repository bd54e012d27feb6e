"""Addresses that a cluster cannot use, on two network namespaces. n1 is the Consul server."""

from dataclasses import replace

import pytest

from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.host.address import find_wrong_address, refuse_wrong_address
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.host.namespaces import two_hosts
from tests.unit.small_fleet import document, small_fleet

pytestmark = pytest.mark.root

REJECT = ("iptables", "-A", "INPUT", "-p", "tcp", "--dport", "8300", "-j", "REJECT", "--reject-with", "host-prohib")


@pytest.fixture
def hosts(monkeypatch):
    with two_hosts() as (n1, n2):
        n1.run("ip", "link", "add", "priv0", "type", "veth", "peer", "name", "priv0", "netns", n2.name)
        for number, host in enumerate((n1, n2), 1):
            host.script(f"ip address add 10.75.1.{number}/24 dev priv0; ip link set priv0 up")
            host.run("sysctl", "-qw", "net.ipv4.icmp_ratelimit=0")
        monkeypatch.setattr(SshPool, "connect", lambda self, access, **_: n1 if access.host == "n1" else n2)
        yield n1, n2


def context(folder, *, hooks=None, **cluster):
    wanted = document()
    wanted["clusters"]["blue"] |= cluster
    wanted["clusters"]["blue"]["swarm"]["interface"] = "priv0"
    wanted["pools"]["core"]["hooks"] = hooks or {}
    pins = dict.fromkeys(("n1", "n2"), "ssh-ed25519 AAAA")
    return Context.open(small_fleet(folder, wanted), Credentials.from_config({}, {}), Run(), pins=pins, folder=folder)


def refusal(folder, host, *, known=False, **settings):
    with context(folder, **settings) as ctx:
        try:
            refuse_wrong_address(ctx, host, known=known)
        except PlanRefused as error:
            return error.next_step
    return ""


def test_an_outer_address_is_refused_only_where_consul_cannot_bind_to_it(hosts, tmp_path):
    host = hosts[1]
    host.access = replace(host.access, host="n3", address="203.0.113.2")
    assert not refusal(tmp_path, host), "n3 has no cluster"
    host.access = replace(host.access, host="n2")
    assert refusal(tmp_path, host) == (
        "set `hosts.n2.ssh.address: 203.0.113.2` in the inventory, set `hosts.n2.address: 10.75.1.2` in the inventory"
    )
    host.run("ip", "address", "add", "203.0.113.2/32", "dev", "lo", "scope", "host")
    assert not refusal(tmp_path, host)


def test_without_an_interface_the_advice_has_the_address_at_which_sshd_answered(hosts, tmp_path):
    host = hosts[1]
    host.run("ip", "link", "delete", "priv0")
    host.access = replace(host.access, address="203.0.113.2")
    host.enter += ["env", "SSH_CONNECTION=192.0.2.7 50000 10.75.0.2 22"]
    assert "`hosts.n2.address: 10.75.0.2`" in refusal(tmp_path, host)


def test_a_mistyped_address_of_a_running_host_is_refused_although_ssh_works(hosts, tmp_path):
    hosts[1].access = replace(hosts[1].access, address="10.75.1.22", ssh_address="n2.example.net")
    assert refusal(tmp_path, hosts[1], known=True).startswith("correct `hosts.n2.address`")


def test_consul_may_use_another_network_than_the_swarm_unless_it_is_blocked(hosts, tmp_path):
    n1, n2 = hosts
    assert [refusal(tmp_path, host) for host in hosts] == ["", ""]
    n1.run(*REJECT, "-i", "eth0")
    for host in hosts:
        assert "set `hosts.n1.address: 10.75.1.1`" in refusal(tmp_path, host)
    assert not refusal(tmp_path, n1, known=True)
    assert not refusal(tmp_path, n1, override=["networks"])
    assert not refusal(tmp_path, n2, hooks={"ports": {"after": "ready", "run": "iptables -F"}})
    with n1.listening(["8300/tcp"]), context(tmp_path) as ctx:
        assert find_wrong_address(ctx, n1).next_step.startswith("open 8300/tcp")
    n1.run(*REJECT)
    assert not refusal(tmp_path, n1), "the private address is no cure"
