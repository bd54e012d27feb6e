"""Connections of a host to its own ports, with a real packet filter that forwards them into another namespace."""

import pytest

from metalswarm.swarm.network.forwarding import Answer, connect_to_ports
from tests.unit.host.namespaces import two_hosts


@pytest.mark.root
def test_each_port_gives_the_answer_that_a_client_would_get() -> None:
    with two_hosts() as (node, sandbox), node.listening(["80/tcp", "83/tcp"]):
        for protocol in ("tcp", "udp"):
            forward = ("-p", protocol, "--dport", "80:82", "-j", "DNAT", "--to-destination", sandbox.access.address)
            node.run("iptables", "-t", "nat", "-A", "OUTPUT", *forward)
        sandbox.run("iptables", "-A", "INPUT", "-p", "tcp", "--dport", "82", "-j", "DROP")
        expected = {
            "80/tcp": Answer.ACCEPTED,  # the node's own socket, like Docker's, gets nothing
            "81/tcp": Answer.REFUSED,
            "82/tcp": Answer.SILENT,
            "83/tcp": Answer.TAKEN,
            "84/tcp": Answer.REFUSED,
            "80/udp": Answer.SILENT,
            "81/udp": Answer.REFUSED,
            "84/udp": Answer.REFUSED,
        }
        with sandbox.listening(["80/tcp", "80/udp"]):
            assert connect_to_ports(node, expected) == expected  # type: ignore[arg-type]
