"""Rented servers: n1 accepts only SSH at its public address, and n2 is behind NAT. Both have a private network."""

import shlex
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.lab.advice import Person, advice_of, parts_of
from tests.lab.database import DATA, Database, placed
from tests.lab.fleets import reinstall_all
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, busybox_image, marker
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/host/address.py", "metalswarm/ssh")

HOSTS = ("n1", "n2")
# Numbers in the lab's subnet, so that no packet of the workstation leaves the lab.
PRIVATE, OUTER = {"n1": 241, "n2": 242}, 230
# The public interface accepts only SSH from the workstation. The private one accepts only the hosts.
NETWORK = """set -e
ip link add priv0 link eth0 type macvlan mode bridge
sysctl -qw net.ipv4.conf.all.arp_ignore=1
ip address add {private}/28 dev priv0
ip link set priv0 up
iptables -A INPUT -d {private} ! -s {private}/28 -j DROP
iptables -A INPUT -i eth0 -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
iptables -A INPUT -i eth0 -s {admins} -p tcp --dport 22 -j ACCEPT
iptables -A INPUT -i eth0 -j DROP
"""
NAT = """
ip address add $1/24 dev switch
sysctl -qw net.ipv4.ip_forward=1
iptables -t nat -A PREROUTING -d $1 -j DNAT --to $2
iptables -t nat -A POSTROUTING -m conntrack --ctstate DNAT -j SNAT --to $1
"""


def at(stack: LabStack, number: int) -> str:
    return str(stack.lab.spec.subnet[number])


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2) as lab:
        reinstall_all(lab, HOSTS)
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        outer = at(stack, OUTER)
        for host in HOSTS:
            stack.ssh(host, NETWORK.format(private=at(stack, PRIVATE[host]), admins=f"{at(stack, 1)},{outer}"))
        switch = ["ip", "netns", "exec", lab.spec.switch]
        subprocess.run([*switch, "sh", "-ec", NAT, "sh", outer, stack.address("n2")], check=True)
        stack.inventory["hosts"] = {
            "n1": {"address": stack.address("n1"), "bmc": "none"},
            "n2": {"address": outer, "bmc": "none"},
        }
        cluster = stack.fleet["clusters"]["blue"]
        cluster |= {
            "managers": ["n1"],
            "manager": {"driver": "none"},
            "backup": {"automatic": False, "volumes": "none"},
            "stacks": {},
        }
        cluster["swarm"]["interface"] = "priv0"
        stack.fleet["pools"] = {"rented": {"cluster": "blue", "hosts": list(HOSTS)}}
        stack.project.environment |= {"PULUMI_RUN_PROGRAM": "true"}
        yield stack


@contextmanager
def forwarding(stack: LabStack, argv: list[str], port: int) -> Iterator[None]:
    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(argv, cwd=stack.project.folder, env=stack.project.variables) as process:
        try:
            wait_for(f"port {port} is forwarded", listens, seconds=90)
            yield
        finally:
            process.terminate()


def test_public_addresses_are_refused_before_the_installation_and_the_advice_cures_it(stack: LabStack) -> None:
    person = Person(stack)
    doctor, update = person.run("metalswarm doctor"), stack.up()
    assert doctor.returncode
    assert not update.ok
    for output in (doctor.stdout, update.output):
        said = " ".join(output.split())
        assert f"a firewall blocks 8300/tcp from n2 to n1 at {stack.address('n1')}" in said, output
        assert f"Consul cannot bind to {at(stack, OUTER)}" in said, output
        assert f"set `hosts.n2.ssh.address: {at(stack, OUTER)}`" in said
    for host in HOSTS:
        assert not stack.ssh(host, "command -v dockerd consul", check=False)
    for error in update.diagnostics("error"):
        if "DockerEngine::" in error.get("urn", ""):
            for edit in parts_of(advice_of(error["message"])):
                person.edit(*edit)
    stack.up().expect()
    members = {one["Name"]: (one["Addr"], one["Status"]) for one in stack.consul("/v1/agent/members")}
    assert members == {host: (at(stack, PRIVATE[host]), 1) for host in HOSTS}
    person.cure("metalswarm doctor", steps=0)
    person.assert_cured()


def test_docker_and_consul_answer_through_the_advised_ports(stack: LabStack) -> None:
    person = Person(stack)
    docker = stack.metalswarm("context", "blue", "--certs", "certs")
    consul = stack.metalswarm("consul", "blue")
    leader = 'curl -fsS --noproxy "*" --cacert "$CONSUL_CACERT" "$CONSUL_HTTP_ADDR/v1/status/leader"'
    for told, command, answer in (
        (docker, docker.stdout, "Leader"),
        (consul, f"{consul.stdout}{consul.stderr.split('`')[3]}; {leader}", at(stack, PRIVATE["n1"])),
    ):
        _, *words = shlex.split(told.stderr.split("`")[1])
        with forwarding(stack, [sys.executable, "-m", "metalswarm.cli.main", *words], int(words[2])):
            assert answer in person.run(command).stdout


def test_a_dns_name_with_a_mapped_port_restarts_nothing_and_data_moves_privately(
    stack: LabStack, tmp_path: Path
) -> None:
    def started() -> list[str]:
        return [stack.ssh(host, "systemctl show -p InvocationID docker consul") for host in HOSTS]

    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    ssh, *login = stack._ssh_command("n2")
    db, before, image = Database(stack), started(), busybox_image(tmp_path)
    for host in HOSTS:
        stack.load_image(host, image)
    with forwarding(stack, [ssh, "-N", "-L", f"{port}:127.0.0.1:22", *login], port):
        stack.inventory["hosts"]["n2"]["ssh"] = {"address": "localhost", "port": port}
        db.write(placed("node.hostname == n2"))
        stack.up().expect()
        assert started() == before
        assert f"n2,[localhost]:{port} ssh-" in stack.metalswarm("known_hosts").stdout
        assert stack.metalswarm("ssh", "n2", "hostname").stdout == "n2\n"
        rows = stack.ssh("n2", f"grep open {DATA}/rows")
        db.write(placed("node.hostname == n1"))
        stack.up().expect()
    assert stack.ssh("n1", f"cat {DATA}/rows").startswith(rows)
    assert f"Accepted publickey for root from {at(stack, PRIVATE['n1'])} " in stack.ssh("n2", "journalctl -u ssh")


def test_a_host_is_removed_through_its_current_ssh_address(stack: LabStack) -> None:
    stack.inventory["hosts"]["n2"]["ssh"] = {"address": at(stack, OUTER)}
    stack.fleet["pools"]["rented"]["hosts"] = ["n1"]
    stack.up().expect()
    assert marker(stack, "n2")["state"] == "released"
    assert stack.ssh("n1", "docker node ls --format '{{.Hostname}}'") == "n1"
