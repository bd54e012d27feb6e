"""The gateways and DNS servers of a host. Those that answer before a network change need successors that answer."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from metalswarm.errors import PlanRefused
from metalswarm.host.network_plan import sections
from metalswarm.ssh.session import Ssh

# Asks for the name servers of the root zone. Any reply counts. A host with netplan has Python.
_QUERY = """
import socket, sys
with socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM) as server:
    server.settimeout(2)
    server.connect((sys.argv[1], 53))
    for attempt in range(2):
        server.send(bytes.fromhex("6d73 0100 0001 0000 0000 0000 00 0002 0001"))
        try:
            sys.exit(server.recv(512)[:2] != b"ms")
        except TimeoutError:
            pass
sys.exit(1)
"""
_LEASED_DNS = "/run/systemd/resolve/resolv.conf"


@dataclass(frozen=True)
class Uplink:
    """Addresses of a host's default gateways for IPv4 and its DNS servers.

    :ivar silent_routers: routers of any route that do not answer.
    """

    gateways: tuple[str, ...]
    dns: tuple[str, ...]
    silent_routers: tuple[str, ...] = ()


def answering(ssh: Ssh, document: Mapping[str, Any]) -> Uplink:
    """Return the gateways and DNS servers that answer a host that has this netplan document."""
    configured = _configured(ssh, document)
    uplink = _answering(ssh, configured)
    silent = [gateway for gateway in configured.gateways if gateway not in uplink.gateways]
    silent += [router for router in _other_routers(document) if not _router_answers(ssh, router)]
    return replace(uplink, silent_routers=tuple(silent))


def refuse_removal(ssh: Ssh, old: Mapping[str, Any], new: Mapping[str, Any], section: str) -> None:
    """Refuse a netplan document without a gateway or DNS server, if the host has one that answers.

    :param section: path of the settings that take `gateway` and `dns`.
    :raises PlanRefused: it is such a document.
    """
    if _has_dhcp(new):
        return
    before, after = _configured(ssh, old), _configured(ssh, new)
    gone = _answering(ssh, Uplink(() if after.gateways else before.gateways, () if after.dns else before.dns))
    if gone.gateways or gone.dns:
        what, edit = "gateway", "".join(f"{section}.gateway: {each}" for each in gone.gateways[:1])
        if not edit:
            what, edit = "DNS servers", f"{section}.dns: [{', '.join(gone.dns)}]"
        raise PlanRefused(
            f"its network is not changed, because it would lose its {what}",
            host=ssh.access.host,
            seen=f"an answer from {', '.join(gone.gateways or gone.dns)}",
            next_step=f"set `{edit}` in the stack file; or increase the `generation` of {ssh.access.host}, "
            "which reinstalls it and erases its disks",
        )


def lost_uplink(ssh: Ssh, before: Uplink, document: Mapping[str, Any]) -> str:
    """Return which gateway or DNS server has no successor that answers; empty if all have one.

    :param before: result of :func:`answering` before the host got the document.
    """
    wanted = _configured(ssh, document)
    now = _answering(ssh, Uplink(wanted.gateways if before.gateways else (), wanted.dns if before.dns else ()))
    # Each gateway has routes of its own. Of the DNS servers, one that was silent before may stay so.
    for what, old, named, new, needed in (
        ("gateway", before.gateways, wanted.gateways, now.gateways, len(wanted.gateways)),
        ("DNS server", before.dns, wanted.dns, now.dns, min(len(before.dns), len(wanted.dns))),
    ):
        if old and len(new) < max(needed, 1):
            silent = ", ".join(each for each in named if each not in new)
            seen = f"the {what} {silent} does not answer" if silent else f"it has no {what}"
            return f"{seen}; {', '.join(old)} answered before"
    return _lost_router(ssh, before, document)


def _lost_router(ssh: Ssh, before: Uplink, document: Mapping[str, Any]) -> str:
    for router in _other_routers(document):
        if router not in before.silent_routers and not _router_answers(ssh, router):
            return f"the router {router} does not answer"
    return ""


def _routes(document: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [route for part in sections(document).values() for route in part.get("routes", ()) if "via" in route]


def _default_gateways(document: Mapping[str, Any]) -> list[str]:
    return [route["via"] for route in _routes(document) if route.get("to") in ("0.0.0.0/0", "default")]


def _other_routers(document: Mapping[str, Any]) -> list[str]:
    """Return the routers of static routes, and the gateway for IPv6."""
    return sorted({route["via"] for route in _routes(document)}.difference(_default_gateways(document)))


def _has_dhcp(document: Mapping[str, Any]) -> bool:
    return any(section.get("dhcp4") for section in sections(document).values())


def _configured(ssh: Ssh, document: Mapping[str, Any]) -> Uplink:
    """Return the addresses in a document. With DHCP, those that it lacks are read from the host."""
    parts = sections(document).values()
    gateways = _default_gateways(document)
    dns = [server for part in parts for server in part.get("nameservers", {}).get("addresses", ())]
    if _has_dhcp(document):
        gateways = gateways or re.findall(r"via ([\d.]+)", ssh.run(["ip", "-4", "route", "show", "default"]).stdout)
        dns = dns or re.findall(r"(?m)^nameserver ([\d.]+)$", (ssh.read(_LEASED_DNS) or b"").decode())
    return Uplink(tuple(dict.fromkeys(gateways)), tuple(dict.fromkeys(dns)))


def _answering(ssh: Ssh, uplink: Uplink) -> Uplink:
    return Uplink(
        tuple(gateway for gateway in uplink.gateways if _is_neighbour(ssh, gateway)),
        tuple(server for server in uplink.dns if not ssh.run(["python3", "-c", _QUERY, server], check=False).rc),
    )


def _router_answers(ssh: Ssh, router: str) -> bool:
    """Ask a router on the interface of its routes. An address outside the subnet, or a link-local one, tells none."""
    routes = ssh.run(["ip", "-6" if ":" in router else "-4", "route", "show", "via", router], check=False).stdout
    device = re.search(r"\bdev (\S+)", routes)
    return device is not None and _is_neighbour(ssh, router, "-I", device[1])


def _is_neighbour(ssh: Ssh, gateway: str, *ping_options: str) -> bool:
    """Return True if a gateway answers a ping, or the ARP request before it. Some routers ignore pings."""
    # A neighbour stops being reachable at a random time. The kernel then waits 5 s before it verifies it again.
    return any(
        not ssh.run(["ping", "-c", "1", "-w", "2", *ping_options, gateway], check=False).rc
        or ssh.run(["ip", "neighbour", "show", "to", gateway, "nud", "reachable"], check=False).stdout.strip()
        for _ in range(5)
    )
