"""Rules of the private network in a real kernel. Cables stand for the tunnel and for Docker's bridges.

Packets go one way, and the receiver notes them: the rules may drop the answer to a packet that has passed.
"""

import json
import sys

import pytest

from metalswarm.features.private_network.files import render_rules
from metalswarm.settings.sections.private_network import INTERFACE
from tests.unit.features.test_wireguard import SPEC
from tests.unit.host.namespaces import two_hosts

pytestmark = pytest.mark.root

OWN, PEER, OUTER, NEIGHBOUR = "198.18.0.1", "198.18.0.2", "10.75.0.2", "10.75.0.1"
BRIDGES = ("docker0", "docker_gwbridge", "br-0123456789ab")
OTHER = {"22/tcp", "51820/udp", "2377/udp"}
ALL = OTHER | {"2377/tcp", "7946/tcp", "7946/udp", "8300/tcp", "8301/tcp", "8301/udp", "4789/udp"}
WITNESS = """
table inet witness
delete table inet witness
table inet witness {
    set seen { type inet_service . inet_proto; flags dynamic; }
    chain after_the_rules {
        type filter hook prerouting priority 0; meta l4proto { tcp, udp } add @seen { th dport . meta l4proto };
    }
}
"""
# Arguments: interface, source, destination, ports. Without ARP and on one processor, packets are handled in their
# order. So all have arrived or were dropped when the last connection is refused.
SEND = """
import contextlib, os, socket, sys
interface, source, destination, *ports = sys.argv[1:]
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
for number, protocol in (port.split("/") for port in ports):
    family = socket.AF_INET6 if ":" in source else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM) as client:
        client.setblocking(False)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
        client.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        client.bind((source, 0))
        with contextlib.suppress(BlockingIOError, PermissionError, ConnectionRefusedError):
            client.connect((destination, int(number)))
            client.send(b"x")
with contextlib.suppress(ConnectionRefusedError):
    socket.create_connection(("127.0.0.1", 1), 10)
"""


@pytest.fixture
def hosts():
    """Give a neighbour, which is also the default gateway, and the host with the rules."""
    with two_hosts() as (neighbour, host):
        cables = (
            f"ip link add {name} type veth peer name {name} netns {neighbour.name}" for name in (INTERFACE, *BRIDGES)
        )
        host.script("\n".join(cables))
        for number, one in enumerate((neighbour, host), 1):
            one.script(
                'for name; do ip link set "$name" address 02:00:00:00:00:01 arp off up; done\n'
                f"ip address add fd00:75::{number}/64 dev eth0 nodad",
                *("eth0", INTERFACE, *BRIDGES),
            )
        host.script(f"ip address add {OWN}/16 dev {INTERFACE}; ip route add default via {NEIGHBOUR}")
        host.run("nft", render_rules(SPEC))
        yield neighbour, host


def arriving(sender, receiver, source, destination, interface=""):
    receiver.run("nft", WITNESS)
    sender.run(sys.executable, "-S", "-c", SEND, interface, source, destination, *ALL)
    seen = json.loads(receiver.run("nft", "--json", "list set inet witness seen"))["nftables"][-1]["set"]
    return ALL & {"{}/{}".format(*element["concat"]) for element in seen.get("elem", ())}


def test_packets_for_a_peer_do_not_take_the_default_route_while_the_tunnel_is_down(hosts):
    neighbour, host = hosts
    assert arriving(host, neighbour, OWN, PEER) == ALL
    assert arriving(host, host, OWN, OWN) == ALL
    host.run("ip", "link", "delete", INTERFACE)
    assert arriving(host, neighbour, OUTER, PEER) == set()
    assert arriving(host, neighbour, OUTER, "192.0.2.1") == ALL


def test_the_ports_of_the_cluster_are_open_only_in_the_tunnel(hosts):
    assert arriving(*hosts, PEER, OWN, INTERFACE) == ALL
    assert arriving(*hosts, NEIGHBOUR, OUTER, "eth0") == OTHER
    assert arriving(*hosts, "fd00:75::1", "fd00:75::2", "eth0") == OTHER
    assert arriving(*hosts, NEIGHBOUR, OWN, "eth0") == set()


@pytest.mark.parametrize("interface", ["eth0", *BRIDGES])
def test_nobody_outside_the_tunnel_passes_for_a_peer(hosts, interface):
    assert arriving(*hosts, PEER, OUTER, interface) == set()


def test_containers_reach_the_tunnel_and_may_use_the_same_port_numbers(hosts):
    for bridge in BRIDGES:
        assert arriving(*hosts, "172.18.0.2", OWN, bridge) == ALL
    assert arriving(*hosts, NEIGHBOUR, "172.18.0.2", "eth0") == ALL
