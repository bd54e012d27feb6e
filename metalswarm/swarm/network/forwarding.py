"""Observations of a node's ingress ports: the sockets of its tasks, the answers to connections, and Docker's rules.

A node sends a published port into its ingress sandbox. A rule there marks the packets, and IPVS spreads each mark over
the addresses of the tasks. Docker does not document these rules, so they count only if they have the known form.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv4Address

from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

_READ = HostScript.load(__package__, "forwarding.sh")
_CONNECT = HostScript.load(__package__, "connect_to_ports.sh")

_PORT = r"-p (\w+) (?:.* )?--dport (\d+)"
# The chain is DOCKER-INGRESS before Docker 29.8, and since then DOCKER, which also has the ports in host mode.
_ENTERS = re.compile(rf"^-A \S+ (?:.* )?{_PORT} .*-j DNAT --to-destination ([\d.]+):", re.MULTILINE)
_ADDRESSES = re.compile(r"^\d+: \S+ +inet ([\d.]+)/", re.MULTILINE)
# Docker writes this rule with a node's first service, and keeps it. Without it, empty tables prove nothing.
_USES_IPVS = re.compile(r"^-A POSTROUTING .*-m ipvs ", re.MULTILINE)
_MARKS = re.compile(rf"^-A PREROUTING {_PORT} .*-j MARK --set-x?mark (\w+)", re.MULTILINE)
_BALANCERS = re.compile(r"^FWM +(\w+) .*((?:\n +-> .*)*)", re.MULTILINE)
_BACKENDS = re.compile(r"-> (\w{8}):\w+ +\w+ +(\d+)")


class Answer(StrEnum):
    """The result of a connection from a host to its own address. An open UDP port is silent."""

    ACCEPTED = "accepted"
    REFUSED = "refused"
    SILENT = "silent"
    TAKEN = "taken"
    """A program of the host has accepted it."""


@dataclass(frozen=True)
class Listener:
    """A socket in a container.

    :ivar address: `0.0.0.0` or `*` for all IPv4 addresses.
    :ivar port: such as `80/tcp`.
    """

    container: str
    address: str
    port: str


@dataclass(frozen=True)
class Forwarding:
    """The state of one node. Ports are written like `80/tcp`.

    :ivar backends: addresses that get new connections in the sandbox, by port. None if its rules have an unknown form.
    :ivar entering: the ports that a known rule sends into the sandbox. Others may get there in an unknown way.
    """

    backends: Mapping[str, frozenset[str]] | None = None
    entering: frozenset[str] = frozenset()
    listeners: tuple[Listener, ...] = ()
    has_ipvs: bool = True


@dataclass(frozen=True)
class _Output:
    has_ipvs: bool = True
    socket: tuple[str, ...] = ()
    sandbox: tuple[str, ...] = ()
    host: tuple[str, ...] = ()


def read_forwarding(ssh: Ssh, containers: Collection[str]) -> Forwarding:
    """:param containers: IDs of those whose sockets are wanted."""
    return _forwarding_of(_READ.ask(ssh, _Output, *containers))


def connect_to_ports(ssh: Ssh, ports: Collection[str]) -> dict[str, Answer]:
    """Open a connection to each TCP port, and send one datagram to each UDP port."""
    output = _CONNECT.run(ssh, *ports) if ports else ""
    return {port: Answer(answer) for port, answer in map(str.split, output.splitlines())}


def _forwarding_of(output: _Output) -> Forwarding:
    sandbox = "\n".join(output.sandbox)
    addresses = _ADDRESSES.findall(sandbox)
    rules = _ENTERS.findall("\n".join(output.host))
    entering = frozenset(f"{number}/{protocol}" for protocol, number, target in rules if target in addresses)
    return Forwarding(_backends(sandbox), entering, tuple(map(_listener, output.socket)), output.has_ipvs)


def _listener(line: str) -> Listener:
    container, protocol, socket = line.split()
    address, _, number = socket.rpartition(":")
    return Listener(container, address, f"{number}/{protocol}")


def _backends(sandbox: str) -> dict[str, frozenset[str]] | None:
    rules, rows = _MARKS.findall(sandbox), _BALANCERS.findall(sandbox)
    # Each rule and each row of IPVS must be understood. One arrow is in the heading.
    is_complete = len(rules) == sandbox.count("-A PREROUTING ") and (
        sum(len(_BACKENDS.findall(lines)) for _, lines in rows) == sandbox.count(" -> ") - 1
    )
    if not (is_complete and _USES_IPVS.search(sandbox)):
        return None
    balancers = {
        int(mark, 16): frozenset(
            str(IPv4Address(int(address, 16))) for address, weight in _BACKENDS.findall(lines) if int(weight)
        )
        for mark, lines in rows
    }
    # Of several rules for one port, the last one decides.
    return {f"{number}/{protocol}": balancers.get(int(mark, 0), frozenset()) for protocol, number, mark in rules}
