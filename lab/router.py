"""Internet of a routed lab: a subnet for each host, a NAT gateway, two visitors, and a delay between the hosts.

The switch's namespace is the router. It has no default route, and the public addresses exist only there and in the
namespaces behind it. This machine reaches each host at its address in the lab's subnet, which the router translates.

`python -m lab.router DIRECTORY` delays the packets that are routed into the interface `delay`.
"""

import fcntl
import os
import select
import struct
import sys
import time
from collections import deque
from enum import StrEnum
from ipaddress import IPv4Interface
from pathlib import Path

from lab.network import BRIDGE
from lab.process import Daemon, output
from lab.spec import HostSpec, LabSpec, public_interface
from metalswarm.wait import Run

ROUND_TRIP = 0.040
"""Seconds between any two hosts."""

_DELAY = "delay"
_NAT = "nat"
_TUNSETIFF, _IFF_TUN, _IFF_NO_PI = 0x400454CA, 0x0001, 0x1000

_ROUTER = f"""\
sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0
sysctl -qwe net.bridge.bridge-nf-call-iptables=0
ip link set lo up
ip tuntap add {_DELAY} mode tun
ip link set {_DELAY} txqueuelen 10000 up
ip route add default dev {_DELAY} table 100
iptables -t nat -A POSTROUTING -o {BRIDGE} -j MASQUERADE
iptables -t nat -A POSTROUTING -m conntrack --ctstate DNAT -j MASQUERADE
"""

# It forwards only SSH, and gives each outgoing connection a random port.
_GATEWAY = """\
sysctl -qw net.ipv4.ip_forward=1
ip link add lan type veth peer name {bridge}-gw netns {switch}
ip -netns {switch} link set {bridge}-gw master {bridge} up
ip address add {gateway} dev lan
ip link set lan up
iptables -t nat -A PREROUTING -i eth0 -p tcp --dport 22 -j DNAT --to-destination {host}
iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE --random-fully
iptables -A INPUT -i eth0 ! -p icmp -j DROP
"""


class Visitor(StrEnum):
    """Machine on the lab's internet that is no host. It is a network namespace."""

    WORKSTATION = "workstation"
    STRANGER = "stranger"

    @property
    def interface(self) -> IPv4Interface:
        return public_interface(14 if self is Visitor.WORKSTATION else 15)

    def namespace(self, spec: LabSpec) -> str:
        return _namespace(spec, self)


def bridge_of(host: HostSpec) -> str:
    """Return the name of the bridge that the host's cable leads to."""
    return f"net-{host.name}" if host.public else BRIDGE


def link_of(host: HostSpec) -> str:
    """Return the name of the router's interface that leads to the host's public address."""
    return _NAT if host.is_behind_nat else bridge_of(host)


def ensure_router(spec: LabSpec, run: Run) -> bool:
    """Make the router of a routed lab, unless it runs; True when something was made. Needs the lab's network."""
    daemon = _daemon(spec)
    if not spec.routed or daemon.process():
        return False
    if _DELAY not in output(["ip", "-netns", spec.switch, "tuntap", "list"]):
        _remove_namespaces(spec)
        _run_in(spec.switch, _ROUTER)
        for host in spec.machines:
            _connect_host(spec, host)
        for visitor in Visitor:
            _connect_namespace(spec, visitor, visitor.interface)
    inside = ["nsenter", f"--net=/run/netns/{spec.switch}"]
    # The directory is among the arguments so that `down` finds the process.
    daemon.start([*inside, sys.executable, "-m", "lab.router", str(spec.directory)], run)
    return True


def remove_router(spec: LabSpec, run: Run) -> None:
    _daemon(spec).stop(run)
    _remove_namespaces(spec)


def _daemon(spec: LabSpec) -> Daemon:
    folder = spec.directory / "router"
    return Daemon("router", folder / "delay.pid", folder / "delay.log")


def _namespace(spec: LabSpec, name: str) -> str:
    return f"{spec.interface}-{name}"


def _remove_namespaces(spec: LabSpec) -> None:
    for name in (_NAT, *Visitor):
        if Path("/run/netns", _namespace(spec, name)).exists():
            output(["ip", "netns", "delete", _namespace(spec, name)])


def _run_in(namespace: str, *lines: str) -> None:
    output(["ip", "netns", "exec", namespace, "sh", "-ec", "\n".join(lines)])


def _gateway(interface: IPv4Interface) -> IPv4Interface:
    return IPv4Interface((interface.network[1], interface.network.prefixlen))


def _connect_host(spec: LabSpec, host: HostSpec) -> None:
    assert host.public
    bridge, own = bridge_of(host), spec.interface_of(host)
    # A bridge would otherwise change its hardware address with each new cable, and the host would keep the old one.
    _run_in(spec.switch, f"ip link add {bridge} address 0a{host.mac[2:]} up type bridge forward_delay 0")
    if host.is_behind_nat:
        _connect_namespace(spec, _NAT, host.public)
        gateway = _GATEWAY.format(switch=spec.switch, bridge=bridge, gateway=_gateway(own), host=own.ip)
        _run_in(_namespace(spec, _NAT), gateway)
    else:
        _run_in(spec.switch, f"ip address add {_gateway(own)} dev {bridge}")
    others = [other.public.ip for other in spec.machines if other.public and other != host]
    _run_in(
        spec.switch,
        *(f"ip rule add iif {link_of(host)} to {other} table 100" for other in others),
        f"ip address add {host.address}/{spec.subnet.prefixlen} dev {BRIDGE}",
        f"iptables -t nat -A PREROUTING -i {BRIDGE} -d {host.address} -j DNAT --to-destination {host.public.ip}",
    )


def _connect_namespace(spec: LabSpec, name: str, interface: IPv4Interface) -> None:
    namespace, gateway = _namespace(spec, name), _gateway(interface)
    output(["ip", "netns", "add", namespace])
    _run_in(
        spec.switch,
        f"ip link add {name} up type veth peer name eth0 netns {namespace}",
        f"ip address add {gateway} dev {name}",
    )
    _run_in(
        namespace,
        "ip link set lo up",
        f"ip address add {interface} dev eth0",
        "ip link set eth0 up",
        f"ip route add default via {gateway.ip}",
    )


def _delay_packets() -> None:
    """Hand each packet back after half the round trip. Many kernels of virtual machines lack netem."""
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, _TUNSETIFF, struct.pack("16sH", _DELAY.encode(), _IFF_TUN | _IFF_NO_PI))
    held: deque[tuple[float, bytes]] = deque()
    while True:
        if select.select([tun], [], [], max(0, held[0][0] - time.monotonic()) if held else None)[0]:
            held.append((time.monotonic() + ROUND_TRIP / 2, os.read(tun, 65536)))
        while held and held[0][0] <= time.monotonic():
            os.write(tun, held.popleft()[1])


if __name__ == "__main__":
    _delay_packets()
