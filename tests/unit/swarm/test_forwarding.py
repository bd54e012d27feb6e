"""The tables of a node, as Docker 26.1 writes them, compared with a service."""

from __future__ import annotations

import os
import subprocess

import pytest

from metalswarm.swarm.network.forwarding import _SCRIPT, describe_gaps, find_gaps, ingress_ports, parse_forwarding

TABLES = """\
-N DOCKER-INGRESS
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER-INGRESS
-A DOCKER ! -i docker_gwbridge -p tcp -m tcp --dport 82 -j DNAT --to-destination 172.18.0.3:80
-A DOCKER-INGRESS -p udp -m udp --dport 53 -j DNAT --to-destination 172.18.0.2:53
-A DOCKER-INGRESS -p tcp -m tcp --dport 80 -j DNAT --to-destination 172.18.0.2:80
-A DOCKER-INGRESS -j RETURN
-P PREROUTING ACCEPT
-A PREROUTING -p tcp -m tcp --dport 80 -j MARK --set-xmark 0x100/0xffffffff
-A PREROUTING -p tcp -m tcp --dport 80 -j MARK --set-xmark 0x10a/0xffffffff
-A PREROUTING -p tcp -m tcp --dport 82 -j MARK --set-xmark 0x10a/0xffffffff
-A PREROUTING -p udp -m udp --dport 53 -j MARK --set-xmark 0x10b/0xffffffff
IP Virtual Server version 1.2.1 (size=4096)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port Forward Weight ActiveConn InActConn
FWM  00000100 rr 
FWM  0000010A rr 
  -> AC1E0004:0000      Masq    1      0          0         
  -> AC1E0005:0000      Masq    0      2          0         
FWM  0000010B rr 
  -> AC1E0010:0000      Masq    1      0          0         
"""  # noqa: W291


def task(address, node="node-1"):
    attachments = [{"Network": {"Spec": {}}, "Addresses": ["172.30.0.4/24"]}]
    if address:
        attachments.append({"Network": {"Spec": {"Ingress": True}}, "Addresses": [f"172.30.0.{address}/24"]})
    return {"NodeID": node, "NetworksAttachments": attachments}


def test_a_port_counts_only_with_all_its_rules_and_a_backend_that_gets_connections():
    assert parse_forwarding(TABLES).backends == {"80/tcp": {"172.30.0.4"}, "53/udp": {"172.30.0.16"}}


@pytest.mark.parametrize(
    ("ports", "addresses", "expected"),
    [
        (["80/tcp"], [4], ""),
        (["53/udp"], [16], ""),
        (["81/tcp"], [], ""),
        (["80/tcp", "81/tcp"], [4], "port 81/tcp is closed on n1, n2"),
        (["80/tcp", "81/tcp"], [6], "ports 80/tcp, 81/tcp are closed on n1, n2"),
        (["80/tcp"], [None], "port 80/tcp is closed on n1, n2"),
        (["80/tcp"], [4, 5], "port 80/tcp is forwarded to only 1 of 2 tasks on n1, n2"),
        (
            ["53/tcp"],
            [16],
            "port 53/tcp is closed on n1, n2; port 53/udp is no longer published, but still open on n1, n2",
        ),
    ],
)
def test_gaps_are_named_once_for_all_hosts(ports, addresses, expected):
    seen, tasks = parse_forwarding(TABLES), [*map(task, addresses)]
    gaps = [gap for number in "21" for gap in find_gaps(f"n{number}", f"node-{number}", seen, ports, tasks)]
    assert describe_gaps(gaps) == expected
    assert all(gap.is_local == (gap.host == "n1") for gap in gaps)


def test_only_ingress_ports_are_on_every_node():
    ports = [
        {"Protocol": "udp", "PublishedPort": 30000, "PublishMode": "ingress"},
        {"Protocol": "tcp", "PublishedPort": 443, "PublishMode": "host"},
    ]
    assert ingress_ports({"Endpoint": {"Ports": ports}}) == ["30000/udp"]
    assert ingress_ports({"Endpoint": {}}) == []


def test_a_sandbox_that_is_not_found_is_an_error_instead_of_closed_ports():
    programs = f"modprobe() {{ :; }}; sed() {{ :; }}; systemctl() {{ echo {os.getpid()}; }}\n"
    done = subprocess.run(["sh", "-c", programs + _SCRIPT.text], capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (1, "Docker's ingress sandbox was not found\n")
