"""A cluster with a private network. n3 and n4 are strangers until they join. The tests build on each other."""

import base64
import json
import re
import subprocess
from contextlib import contextmanager
from ipaddress import ip_address, ip_network
from itertools import pairwise
from pathlib import Path

import pytest

from tests.lab.backups import REPOSITORY, backup_stack, configure, says
from tests.lab.database import DB, Database
from tests.lab.fleets import reinstall_all
from tests.lab.labs import small_lab
from tests.lab.stack import warnings
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "metalswarm/features/private_network",
    "metalswarm/features/members.py",
    "metalswarm/settings/sections/private_network.py",
)

HOSTS = ("n1", "n2", "n3", "n4")
CONF = "/etc/wireguard/metalswarm0.conf"
CLUSTER_PORTS = {2377, 7946, 8300, 8301}
# Like NAT, it accepts only replies, and changes the source port.
NAT = """iptables -A INPUT -p udp --dport 51820 -m conntrack --ctstate NEW -j DROP
iptables -t nat -A POSTROUTING -p udp --sport 51820 -j SNAT --to {}:40000"""
# It counts the packets between hosts, apart from those of the tunnel.
CLEAR = """nft -f - <<'END'
table netdev capture {{ chain card {{
    type filter hook ingress device eth0 priority 0;
    udp sport {{ 51820, 40000 }} accept
    ip saddr {{ {}, 198.18.0.0/16 }} ip protocol != icmp counter
}}; }}
END"""
STARTS = """systemctl show -p InvocationID docker consul wg-quick@metalswarm0; cat /sys/class/net/metalswarm0/ifindex"""


@pytest.fixture(scope="module")
def db(pulumi_bin):
    with small_lab(hosts=len(HOSTS)) as lab:
        is_kept = (lab.spec.directory / "stack").exists()
        stack = backup_stack(lab, pulumi_bin)
        stack.fleet["clusters"]["blue"]["private_network"] = True
        stack.fleet["deadlines"]["network"] = 60
        stack.fleet["pools"] = {"core": {"cluster": "blue", "hosts": ["n1", "n2"]}}
        db = Database(stack)
        deploy = {"endpoint_mode": "dnsrr", "placement": {"constraints": ["node.role == worker"]}}
        db.write({"db": {**DB, "image": "busybox:1.37", "deploy": deploy}})
        if not is_kept:
            reinstall_all(lab, HOSTS)
            outcome = stack.up(timeout=1200).expect()
            in_kernel = Path("/sys/module/wireguard").exists()
            assert len(warnings(outcome, "uses wireguard-go")) == (0 if in_kernel else 2)
        stack._write()
        yield db


@pytest.fixture
def stack(db):
    return db.stack


def inner(stack, host):
    return stack.ssh(host, "ip -o -4 address show metalswarm0").split()[3].partition("/")[0]


def reached(stack, source, address, ports):
    probe = f'timeout 3 bash -c "exec 3<>/dev/tcp/{address}/$port" 2>/dev/null && echo $port'
    return {*map(int, stack.ssh(source, f"for port in {' '.join(map(str, ports))}; do {probe} & done; wait").split())}


def arrives(stack, source, command, port):
    """Return True if the datagram that a command sends gets to the sockets of n1."""
    rule = f"INPUT -p udp --dport {port} -m length --length 30"
    stack.ssh("n1", f"iptables -I {rule}")
    stack.ssh(source, command)
    return int(stack.ssh("n1", f"iptables -nvxL INPUT 1; iptables -D {rule}").split()[0]) > 0


def peers(stack, host):
    return {*re.findall(r"(\S+)/32", stack.ssh(host, "wg show metalswarm0 allowed-ips"))}


def pings(stack, source, address):
    return "1 received" in stack.ssh(source, f"ping -c 1 -W 3 {address}", check=False)


@contextmanager
def restarting_nothing(stack, *hosts):
    before = [stack.ssh(host, STARTS) for host in hosts]
    yield
    assert [stack.ssh(host, STARTS) for host in hosts] == before


def told(stack, command, code=0):
    return " ".join(says(stack, command, code).split())


def test_swarm_and_consul_use_the_tunnel_and_its_mtu(stack):
    addresses = {host: inner(stack, host) for host in ("n1", "n2")}
    assert all(ip_address(address) in ip_network("198.18.0.0/16") for address in addresses.values())
    assert {one["Name"]: one["Addr"] for one in stack.consul("/v1/agent/members")} == addresses
    assert {one["Description"]["Hostname"]: one["Status"]["Addr"] for one in stack.docker("/nodes")} == addresses
    assert stack.docker("/networks/ingress")["Options"]["com.docker.network.driver.mtu"] == "1420"
    assert stack.ssh("n2", "docker exec $(docker ps -q) busybox cat /sys/class/net/eth0/mtu") == "1370"
    assert "the private network connects 2 of 2 hosts" in told(stack, "status")
    assert {operation for operation, _, _ in stack.links(stack.preview("--refresh").expect())} == {"refresh"}


def test_the_workstation_gets_addresses_that_it_reaches(stack):
    endpoint = f"tcp://{stack.address('n1')}:2475"
    assert endpoint in stack.project.checkpoint.read_text()
    done = stack.metalswarm("context", "blue", "--print", "--stack", "dev")
    assert (json.loads(done.stdout)["Endpoints"]["docker"]["Host"], done.stderr) == (endpoint, "")
    done = stack.metalswarm("consul", "blue", "--stack", "dev")
    assert ("https://127.0.0.1:8501" in done.stdout, "ssh --forward 8501 n1" in done.stderr) == (True, True), done


def test_a_stranger_reaches_no_port_of_the_cluster_even_without_a_firewall(stack):
    outer, n1, n2 = stack.address("n1"), inner(stack, "n1"), inner(stack, "n2")
    assert reached(stack, "n2", n1, CLUSTER_PORTS) == CLUSTER_PORTS
    assert reached(stack, "n3", outer, {22, *CLUSTER_PORTS}) == {22}
    assert arrives(stack, "n2", f"echo x >/dev/udp/{n1}/4789", 4789)
    assert not arrives(stack, "n3", f"echo x >/dev/udp/{outer}/4789", 4789)
    assert arrives(stack, "n3", f"echo x >/dev/udp/{outer}/9999", 9999)
    stack.ssh("n3", f"ip route add {n1} via {outer}")
    assert not reached(stack, "n3", n1, {22, 8501})
    stack.ssh("n3", f"ip route delete {n1}; ip address add {n2} dev lo; ip route add {outer} dev eth0 src {n2}")
    assert not arrives(stack, "n3", f"echo x >/dev/udp/{outer}/9999", 9999)
    stack.ssh("n3", f"ip route delete {outer}; ip address delete {n2}/32 dev lo")


def test_an_existing_cluster_cannot_switch_it_off(stack):
    stack.fleet["clusters"]["blue"]["private_network"] = False
    said = " ".join(stack.preview().expect(ok=False).output.split())
    stack.fleet["clusters"]["blue"]["private_network"] = True
    assert ("private_network is fixed" in said, "create a new cluster" in said) == (True, True), said


def test_hosts_join_without_a_restart_of_the_others_and_one_is_behind_nat(stack):
    outer = ", ".join(map(stack.address, HOSTS))
    for host in ("n1", "n2"):
        stack.ssh(host, CLEAR.format(outer))
    stack.ssh("n4", NAT.format(stack.address("n4")))
    cluster = stack.fleet["clusters"]["blue"]
    cluster["firewall"] = {"admins": [str(stack.lab.spec.mirror_address)], "ports": {22: "all"}}
    stack.fleet["pools"]["core"]["hosts"] += ["n3", "n4"]
    configure(stack, to=["n1", "n3"], schedule="weekly")
    with restarting_nothing(stack, "n1", "n2"):
        outcome = stack.up(timeout=1200).expect()
    assert not warnings(outcome, "firewall")
    assert peers(stack, "n1") == {inner(stack, host) for host in HOSTS[1:]}
    assert "connects 4 of 4 hosts" in told(stack, "status")
    says(stack, "doctor")


def test_a_backup_arrives(stack):
    says(stack, "volume backup")
    assert all(stack.ssh(host, f"ls {REPOSITORY}/snapshots") for host in ("n1", "n3"))


def test_status_and_doctor_name_a_pair_that_cannot_reach_each_other(stack):
    rule = f"INPUT -s {stack.address('n3')} -p udp -j DROP"
    stack.ssh("n4", f"iptables -I {rule}")
    try:
        for said in (told(stack, "status", 1), told(stack, "doctor n3", 1)):
            assert re.findall(r"n\d cannot reach .*? through", said)[0] == "n3 cannot reach n4 through", said
            assert "open 51820/udp" in said
    finally:
        stack.ssh("n4", f"iptables -D {rule}")


def test_the_tunnel_and_its_rules_come_up_before_docker_and_consul(stack):
    boot = stack.ssh("n3", "systemctl show -p InvocationID docker; systemd-run -q --on-active=1 systemctl reboot")
    ready = "systemctl -q is-active docker && systemctl -q is-active consul && systemctl show -p InvocationID docker"
    wait_for("n3 is back", lambda: stack.ssh("n3", ready, check=False) not in ("", boot), seconds=180)
    show = "systemctl show --value -p {}TimestampMonotonic {}"
    ends = stack.ssh("n3", show.format("ActiveEnter", "metalswarm-private-network wg-quick@metalswarm0")).split()
    starts = stack.ssh("n3", show.format("InactiveExit", "docker consul")).split()
    assert 0 < int(ends[0]) < int(ends[1]) <= min(map(int, starts))
    wait_for("the cluster is well", lambda: stack.metalswarm("status", "--stack", "dev").returncode == 0, seconds=180)


def test_a_leaving_host_hands_over_its_volume_and_is_locked_out(db, stack):
    n1, n2 = inner(stack, "n1"), inner(stack, "n2")
    assert db.host() == "n2"
    stack.ssh("n2", f"cp {CONF} /root/")
    stack.fleet["pools"]["core"]["hosts"].remove("n2")
    service = {**DB, "image": "busybox:1.37"}
    db.write(
        {"db": service | {"deploy": {"endpoint_mode": "dnsrr", "placement": {"constraints": ["node.hostname == n1"]}}}}
    )
    with db.keeping_rows(), restarting_nothing(stack, "n1", "n3", "n4"):
        stack.up(timeout=1200).expect()
    assert db.host() == "n1"
    for host in ("n1", "n2"):
        assert "counter packets 0 " in stack.ssh(host, "nft list table netdev capture"), "traffic outside the tunnel"
    assert all(n2 not in peers(stack, host) for host in ("n1", "n3", "n4"))
    assert f"{stack.address('n4')}:40000" in stack.ssh("n1", "wg show metalswarm0 endpoints")
    left = "ls -d /sys/class/net/metalswarm0 /etc/wireguard/* /etc/metalswarm-private*; nft list tables | grep _private"
    assert not stack.ssh("n2", left, check=False)
    stack.ssh("n2", "wg-quick up /root/metalswarm0.conf >/dev/null 2>&1")
    assert (pings(stack, "n2", n1), pings(stack, "n3", n1)) == (False, True)
    stack.ssh("n2", "wg-quick down /root/metalswarm0.conf")


def test_a_reinstalled_host_returns_with_its_address(stack):
    address = inner(stack, "n3")
    stack.lab.host("n3").reset_counter()
    stack.fleet["hosts"] = {"n3": {"generation": 1}}
    with restarting_nothing(stack, "n1", "n4"):
        outcome = stack.up(timeout=1200).expect()
    assert not warnings(outcome, "former ones")
    assert (inner(stack, "n3"), stack.swarm_nodes()["n3"]["state"]) == (address, "ready")


def test_a_new_seed_replaces_all_keys_while_the_hosts_stay_connected(stack):
    members = ("n1", "n3", "n4")

    def keys():
        return {stack.ssh(host, "wg show metalswarm0 private-key") for host in members}

    old, n4 = keys(), inner(stack, "n4")
    stack.project.environment["METALSWARM_SEED_2"] = base64.b64encode(bytes(range(1, 33))).decode()
    stack.fleet["seed_number"] = 2
    stack.ssh("n1", f"systemd-run -q -u pinger ping -D -i 0.5 {n4}")
    stack.up(timeout=1200).expect()
    replies = stack.ssh("n1", "systemctl stop pinger; date +[%s.0]; journalctl -o cat -u pinger | grep 'bytes from'")
    times = sorted(map(float, re.findall(r"^\[([\d.]+)\]", replies, re.MULTILINE)))
    # WireGuard repeats a handshake after 5 seconds.
    assert max(late - early for early, late in pairwise(times)) < 8
    new = keys()
    assert len(old | new) == 2 * len(members)
    assert "connects 3 of 3 hosts" in told(stack, "status")
    files = subprocess.run(["grep", "-rlF", *(f"-e{key}" for key in old | new), stack.project.folder], check=False)
    assert (files.returncode, [key for key in old | new if key in "".join(stack.said)]) == (1, [])
    assert not stack.readable_by_all("n1", [*old, *new])


def test_a_dead_host_is_locked_out_when_it_returns(stack):
    n1, n4 = inner(stack, "n1"), inner(stack, "n4")
    stack.lab.host("n4").unplug_network()
    stack.inventory["hosts"]["n4"]["lost"] = True
    stack.fleet["pools"]["core"]["hosts"].remove("n4")
    with restarting_nothing(stack, "n1", "n3"):
        stack.up(timeout=1200).expect()
    assert all(n4 not in peers(stack, host) for host in ("n1", "n3"))
    stack.lab.host("n4").plug_network()
    wait_for("n4 still has its tunnel", lambda: n1 in stack.ssh("n4", "wg show metalswarm0 allowed-ips", check=False))
    assert not pings(stack, "n4", n1)
