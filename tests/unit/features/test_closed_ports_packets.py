"""The closed ports in a real kernel, with both kinds of iptables. Docker and systemd only answer from files.

n1 has the rules and a container on docker_gwbridge. All other machines are addresses of a second network namespace.
"""

import os
import re
import subprocess
import sys
from collections.abc import Collection, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from metalswarm.features.closed_ports.files import HOME, SCRIPT, Installed, render_rules
from metalswarm.features.closed_ports.plan import FEATURE
from metalswarm.host.script import parse_result
from tests.unit.host.namespaces import Host, two_hosts
from tests.unit.small_fleet import OWNER, document, small_fleet
from tests.waiting import wait_for

pytestmark = pytest.mark.root

OWN, MEMBER, WORKSTATION, STRANGER, FORMER, BMC, ADMIN = 2, 11, 12, 13, 14, 15, 16
PREFIXES = ("10.75.0.", "fd00:75::")
CONTAINER = {"10.75.0.": "172.18.0.2", "fd00:75::": "fd00:18::2"}
OTHER, CONSUL, STACKENGINE = {"22", "9100", "53/udp"}, {"8501"}, {"8000", "8001", "8443"}
APIS = {"2376", "2475"} | CONSUL | STACKENGINE
ALL = OTHER | APIS | {"2377", "7946", "8300", "8301", "8477", "4789/udp", "7946/udp", "8301/udp"}
# Arguments: client, server, ports. Nothing listens, so the kernel refuses a packet that has passed the rules.
PROBE = """
import socket, sys
from concurrent.futures import ThreadPoolExecutor
def passes(port):
    family = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM if "udp" in port else socket.SOCK_STREAM) as client:
        client.settimeout(0.7)
        client.bind((sys.argv[1], 0))
        try:
            client.connect((sys.argv[2], int(port.removesuffix("/udp"))))
            client.send(b"x")
            client.recv(1)
        except ConnectionRefusedError:
            return port
        except TimeoutError:
            return ""
print(*ThreadPoolExecutor(16).map(passes, sys.argv[3:]))
"""
DOCKER = """
case $3$4 in
networkls) echo ingress ;;
networkinspect) if [ "$5" = docker_gwbridge ]; then cat attached; else cat peers; fi ;;
ps-q) echo abc ;;
inspect*) cat clients ;;
events*) until iptables -t mangle -S METALSWARM-IN | grep -q RETURN; do sleep; done ;;
*) exit 1 ;;
esac
"""


class Network:
    def __init__(self, root: Path, backend: str, others: Host, server: Host, container: Host) -> None:
        self.root, self.others, self.server, self.container = root, others, server, container
        self.script = root / HOME[1:] / "closed_ports.sh"
        for folder in (self.script.parent, root / "run", root / "bin"):
            folder.mkdir(parents=True)
        self.script.write_text(re.sub(r"(?<==)(?=/(etc|run)/)", str(root), SCRIPT.text))
        programs = {"docker": DOCKER, "systemctl": "", "sync": "", "sleep": "exec /bin/sleep 0.2"} | {
            f"{name}{part}": f'exec {name}-{backend}{part} "$@"'
            for name in ("iptables", "ip6tables")
            for part in ("", "-save", "-restore")
        }
        for name, text in programs.items():
            (root / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (root / "bin" / name).chmod(0o755)
        for name in ("peers", "clients"):
            (root / name).touch()
        (root / "attached").write_text("".join(f"  {address}/16 abc\n" for address in CONTAINER.values()))

    def shell(self, *arguments: str, stdin: str = "") -> str:
        variables = {"PATH": f"{self.root}/bin:{os.environ['PATH']}:/usr/sbin"}
        command = [*self.server.enter, "sh", *arguments]
        return subprocess.check_output(command, input=stdin, text=True, cwd=self.root, env=variables, timeout=60)

    def call(self, *arguments: str, stdin: str = "") -> str:
        return self.shell(str(self.script), *arguments, stdin=stdin)

    def install(self, manager: object = None, **exceptions: object) -> None:
        wanted = document() | {"closed_ports": exceptions}
        wanted["clusters"]["blue"] |= {"manager": manager} if manager else {}
        wanted["clusters"]["blue"]["backup"] = {"volumes": {"to": ["n1", "n2"]}}
        spec = FEATURE.spec(small_fleet(self.root, wanted), "n1")
        assert spec
        self.script.with_name("rules").write_text(render_rules(spec))
        listed = entries(member=[OWN, MEMBER], former=[FORMER], bmc=[BMC])
        self.call("install", OWNER, f"{PREFIXES[0]}{WORKSTATION}", "", stdin=listed)
        self.call("admit", OWNER, f"{PREFIXES[1]}{WORKSTATION}")

    def reached(self, client: int, prefix: str, ports: Collection[str] = ALL) -> set[str]:
        return set(self.others.run(sys.executable, "-c", PROBE, f"{prefix}{client}", f"{prefix}{OWN}", *ports).split())

    def reached_by_container(self, server: int, prefix: str) -> set[str]:
        return set(
            self.container.run(sys.executable, "-c", PROBE, CONTAINER[prefix], f"{prefix}{server}", *ALL).split()
        )


def entries(**kinds: Collection[int]) -> str:
    return "".join(f"{kind} {prefix}{one}\n" for kind, hosts in kinds.items() for one in hosts for prefix in PREFIXES)


@pytest.fixture(params=["nft", "legacy"])
def network(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Network]:
    with two_hosts() as (others, server), ExitStack() as cleanup:
        container = Host("container", CONTAINER[PREFIXES[0]])
        subprocess.run(["ip", "netns", "add", container.name], check=True)
        cleanup.callback(subprocess.run, ["ip", "netns", "delete", container.name], check=False)
        unlimited = "sysctl -qw net.ipv4.icmp_ratemask=0 net.ipv6.icmp.ratelimit=0"
        server.script(f"""{unlimited} net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
            ip link add docker_gwbridge up type veth peer name eth0 netns {container.name}
            ip address add fd00:75::2/64 dev eth0 nodad
            ip address add 172.18.0.1/16 dev docker_gwbridge; ip address add fd00:18::1/64 dev docker_gwbridge nodad""")
        container.script("""ip link set eth0 up
            ip address add 172.18.0.2/16 dev eth0; ip address add fd00:18::2/64 dev eth0 nodad
            ip route add default via 172.18.0.1; ip route add default via fd00:18::1""")
        others.script(f"""{unlimited}
            for host in $(seq {MEMBER} {ADMIN}); do
                ip address add 10.75.0.$host/24 dev eth0; ip address add fd00:75::$host/64 dev eth0 nodad
            done
            ip route add 172.18.0.0/16 via 10.75.0.2; ip route add fd00:18::/64 via fd00:75::2""")
        made = Network(tmp_path, request.param, others, server, container)
        wait_for("IPv6 is up", lambda: made.reached_by_container(MEMBER, PREFIXES[1]) == ALL)
        yield made


@pytest.mark.parametrize("prefix", PREFIXES, ids=["IPv4", "IPv6"])
def test_each_client_reaches_its_ports_only(network: Network, prefix: str) -> None:
    network.install(admins=[f"{prefix}{ADMIN}"])
    assert network.reached(STRANGER, prefix) == OTHER
    assert network.reached(MEMBER, prefix) == ALL
    assert network.reached(WORKSTATION, prefix) == network.reached(ADMIN, prefix) == OTHER | APIS
    assert network.reached(FORMER, prefix) == OTHER | {"2377", "8501"}, "there it learns that it was removed"

    assert network.reached_by_container(OWN, prefix) == network.reached_by_container(MEMBER, prefix) == OTHER
    assert network.reached_by_container(STRANGER, prefix) == ALL
    assert network.reached_by_container(BMC, prefix) == set()
    (network.root / "clients").write_text("abc\n")
    network.call("containers")
    assert network.reached_by_container(OWN, prefix) == network.reached_by_container(MEMBER, prefix) == OTHER | CONSUL


def test_portainers_console_is_closed_although_docker_publishes_it(network: Network) -> None:
    """Docker forwards IPv4 to the container, and its proxy listens for IPv6. A user has published 443:9443."""
    ports = {"443", "9443"}
    for port in ports:
        rule = f"PREROUTING ! -i docker_gwbridge -p tcp --dport {port} -j DNAT --to {CONTAINER[PREFIXES[0]]}:9443"
        network.shell("-c", f"iptables -t nat -A {rule}")
    network.install({"driver": "portainer"}, admins=[f"{prefix}{ADMIN}" for prefix in PREFIXES])
    for prefix in PREFIXES:
        assert network.reached(STRANGER, prefix, ports) == {"443"}
        assert [network.reached(client, prefix, ports) for client in (WORKSTATION, ADMIN, MEMBER)] == [ports] * 3
    assert network.reached(STRANGER, PREFIXES[0], STACKENGINE) == STACKENGINE
    assert "their rules" not in network.call("observe")


def test_exceptions_open_what_they_name(network: Network) -> None:
    prefix = PREFIXES[0]
    network.install(members=[f"{prefix}{STRANGER}"], containers=[2475, "bmc"])
    assert network.reached(STRANGER, prefix) == network.reached_by_container(BMC, prefix) == ALL
    assert network.reached_by_container(MEMBER, prefix) == OTHER | {"2475"}


def test_members_come_and_go(network: Network) -> None:
    prefix = PREFIXES[0]
    network.install()
    network.call("list", "another/stack", stdin=entries(member=[STRANGER]))
    assert network.reached(STRANGER, prefix) == OTHER

    (network.root / "peers").write_text(f"{prefix}{STRANGER}\n")
    network.call("tick")
    assert network.reached(STRANGER, prefix) == ALL, "the swarm has that node"
    (network.root / "peers").write_text("")
    network.call("hourly")
    network.call("list", OWNER, stdin=entries(member=[OWN, FORMER]))
    assert network.reached(STRANGER, prefix) == network.reached(MEMBER, prefix) == OTHER
    assert network.reached(FORMER, prefix) == ALL


def test_the_rules_of_the_host_stay_and_lost_rules_return(network: Network) -> None:
    def faults() -> str:
        return "; ".join(parse_result(Installed, network.call("observe")).fault)

    def rules() -> str:
        return network.shell("-c", "{ iptables-save; ip6tables-save; } | grep -e ^-A -e METALSWARM")

    prefix = PREFIXES[0]
    network.shell(
        "-c", "iptables -A INPUT -p tcp --dport 8300 -j DROP; iptables -t mangle -A INPUT -j MARK --set-mark 1"
    )
    network.shell("-c", "iptables -A INPUT -p tcp --dport 2377 -j ACCEPT")
    own = rules()
    network.install()
    assert (network.reached(MEMBER, prefix), network.reached(STRANGER, prefix)) == (ALL - {"8300"}, OTHER)
    assert "their rules" not in faults()

    network.call("tick")  # after the stranger's packets
    assert "live -c" not in network.shell("-c", f"sh -x {network.script} tick 2>&1"), "a calm host has little to do"

    network.shell("-c", "iptables -t mangle -F METALSWARM-IN")
    assert "their rules are missing or changed" in faults()
    network.call("tick")
    assert network.reached(STRANGER, prefix) == OTHER
    network.call("remove")
    assert rules() == own


def test_the_service_that_follows_docker_admits_clients_and_repairs_the_rules(network: Network) -> None:
    """It ends with the imitated `docker events`, which waits until the rules are whole."""
    prefix = PREFIXES[0]
    network.install()
    (network.root / "clients").write_text("abc\n")
    network.call("follow")
    assert network.reached_by_container(MEMBER, prefix) == OTHER | CONSUL
    network.shell("-c", "iptables -t mangle -F METALSWARM-IN")
    network.call("follow")
    assert network.reached(STRANGER, prefix) == OTHER
