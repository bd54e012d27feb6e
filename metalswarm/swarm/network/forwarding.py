"""The rules with which a node forwards ingress ports, compared with the ports and tasks of a service.

A node sends a published port into its ingress sandbox. A rule there marks the packets, and IPVS spreads each mark over
the addresses of the tasks. Reading these tables needs no answer from the service, so it works for UDP too.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

_Entry = Mapping[str, Any]

_SCRIPT = HostScript.load(__package__, "forwarding.sh")
_PORT = r"-p (\w+) (?:.* )?--dport (\d+)"
_ENTERS = re.compile(rf"^-A DOCKER-INGRESS {_PORT} .*-j DNAT ", re.MULTILINE)
_MARKS = re.compile(rf"^-A PREROUTING {_PORT} .*-j MARK --set-x?mark (\w+)", re.MULTILINE)
_BALANCERS = re.compile(r"^FWM +(\w+) .*((?:\n +-> .*)*)", re.MULTILINE)
_BACKENDS = re.compile(r"-> (\w{8}):\w+ +\w+ +(\d+)")


@dataclass(frozen=True)
class Forwarding:
    """The tables of one node.

    :ivar backends: addresses that get new connections, by published port, such as `80/tcp`.
    """

    backends: Mapping[str, frozenset[str]] = field(default_factory=dict)
    has_ipvs: bool = True


@dataclass(frozen=True)
class Gap:
    """A port that a node does not forward as its service says.

    :ivar what: a clause about the node, with `{ports}` in it.
    :ivar is_local: it concerns a task on this very node, so it is no delay of Swarm's gossip.
    """

    host: str
    port: str
    what: str
    is_local: bool


def read_forwarding(ssh: Ssh) -> Forwarding:
    return parse_forwarding(ssh.script(_SCRIPT.text).stdout)


def parse_forwarding(output: str) -> Forwarding:
    """Parse the output of `forwarding.sh`."""
    if output.strip() == "no IPVS":
        return Forwarding(has_ipvs=False)
    entering = {f"{number}/{protocol}" for protocol, number in _ENTERS.findall(output)}
    # Of several rules for one port, the last one decides.
    marks = {f"{number}/{protocol}": int(mark, 0) for protocol, number, mark in _MARKS.findall(output)}
    balancers = {
        int(mark, 16): frozenset(
            str(IPv4Address(int(address, 16))) for address, weight in _BACKENDS.findall(rows) if int(weight)
        )
        for mark, rows in _BALANCERS.findall(output)
    }
    return Forwarding({port: balancers.get(mark, frozenset()) for port, mark in marks.items() if port in entering})


def ingress_ports(service: _Entry) -> list[str]:
    """Return the ports that a service publishes on every node, with those that Swarm has chosen."""
    ports = (service.get("Endpoint") or {}).get("Ports") or ()
    return [
        f"{port['PublishedPort']}/{port.get('Protocol', 'tcp')}"
        for port in ports
        if port.get("PublishMode", "ingress") == "ingress" and port.get("PublishedPort")
    ]


def find_gaps(host: str, node: str, seen: Forwarding, ports: Collection[str], tasks: Sequence[_Entry]) -> Iterator[Gap]:
    """Compare the tables of a node with one service.

    :param node: ID of the host's node.
    :param tasks: those of the service that should get connections.
    """
    for port in dict.fromkeys([*ports, *seen.backends]):
        reached = [task for task in tasks if _ingress_address(task) in seen.backends.get(port, ())]
        if port in ports:
            wrong = [task for task in tasks if task not in reached]
            what = f"{{ports}} forwarded to only {len(reached)} of {len(tasks)} tasks" if reached else "{ports} closed"
        else:
            wrong, what = reached, "{ports} no longer published, but still open"
        if wrong:
            yield Gap(host, port, what, is_local=any(task.get("NodeID") == node for task in wrong))


def describe_gaps(gaps: Collection[Gap]) -> str:
    """Describe the gaps of one service, such as `port 81/tcp is closed on n1, n2`."""
    ports_of_hosts: dict[tuple[str, str], list[str]] = {}
    for gap in gaps:
        ports_of_hosts.setdefault((gap.what, gap.host), []).append(gap.port)
    hosts_of_texts: dict[str, list[str]] = {}
    for (what, host), ports in ports_of_hosts.items():
        subject = f"ports {names_in_short(ports)} are" if len(ports) > 1 else f"port {ports[0]} is"
        hosts_of_texts.setdefault(what.format(ports=subject), []).append(host)
    return "; ".join(f"{text} on {names_in_short(sorted(hosts))}" for text, hosts in hosts_of_texts.items())


def _ingress_address(task: _Entry) -> str:
    """Return an empty string for a task that was started without ingress ports."""
    for attachment in task.get("NetworksAttachments") or ():
        if attachment["Network"]["Spec"].get("Ingress") and attachment.get("Addresses"):
            return str(attachment["Addresses"][0]).partition("/")[0]
    return ""
