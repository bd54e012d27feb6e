"""Refusals of address ranges that trust every visitor with IPv6. No I/O.

Docker relays IPv6 connections to the proxy by IPv4, from the gateway of docker_gwbridge.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Network, ip_interface

from metalswarm.compose.checked import CheckedCluster, CheckedService
from metalswarm.compose.services.traefik_labels import Definition
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.features.https.router_checks import defined_by
from metalswarm.settings.checking.networks import bridges, parse_address
from metalswarm.settings.sections.https import HttpsSpec

_CLIENT_IP = re.compile(r"(?<![!\w])ClientIP\s*\(([^()]*)\)", re.IGNORECASE)
_TRUSTED = re.compile(r"(--entrypoints\.[^.]+\.\w+\.trustedips)[= ](.*)", re.IGNORECASE)
# With these, the list is compared with a header, and not with the address of the connection.
_BY_HEADER = (".ipstrategy.depth", ".ipstrategy.excludedips")


def check_trusted_ranges(checked: CheckedCluster, https: HttpsSpec, routed: Sequence[CheckedService]) -> None:
    subnets = _relaying_subnets(checked)
    for service in routed:
        for label, ranges in _admitted_ranges(service):
            for text, what, allowed in _too_wide(ranges, subnets):
                service.refuse_update(("deploy", "labels", label), f"admits {what}", allowed, value=text)
    for option in filter(None, map(_TRUSTED.fullmatch, https.options)):
        for text, what, allowed in _too_wide(option[2].split(","), subnets):
            place = ("clusters", checked.cluster.name, HTTPS, "options")
            checked.problems.harms.add(
                place, f"{option[1]} believes the claimed address of {what}", allowed, value=text
            )


def _relaying_subnets(checked: CheckedCluster) -> list[IPv4Network]:
    """Return the subnets of docker_gwbridge on the managers. Docker chooses them beside a host's own network."""
    subnets = set()
    for host in (checked.fleet.hosts[name] for name in checked.cluster.managers):
        address = (host.network and host.network.address) or parse_address(host.access.own_address)
        own = [ip_interface(address).network] if address else []
        subnets.add(bridges({**checked.fleet.docker.daemon, **host.daemon}, own, in_swarm=True)[-1].subnet)
    return sorted(subnet for subnet in subnets if isinstance(subnet, IPv4Network))


def _admitted_ranges(service: CheckedService) -> Iterator[tuple[str, list[str]]]:
    """Yield each label that admits visitors by their address, with its ranges."""
    for middleware in defined_by(service, "middleware"):
        for option in () if _reads_header(middleware) else ("ipallowlist.sourcerange", "ipwhitelist.sourcerange"):
            yield middleware.label(option), middleware.values(option)
    for router in defined_by(service, "router"):
        yield router.label("rule"), re.findall(r"[\w.:/]+", " ".join(_CLIENT_IP.findall(router.rule)))


def _reads_header(middleware: Definition) -> bool:
    return any(option.endswith(_BY_HEADER) and value not in ("", "0") for option, value in middleware.options.items())


def _too_wide(ranges: Sequence[str], subnets: Sequence[IPv4Network]) -> Iterator[tuple[str, str, str]]:
    """Yield each range that has a gateway, with those whom it trusts and the ranges that replace it."""
    for text in map(str.strip, ranges):
        try:
            network = IPv4Network(text, strict=False)
        except ValueError:  # a range of IPv6, or one that Traefik reports itself
            continue
        # A range of all addresses is meant to admit everyone.
        if network.prefixlen and (inside := [subnet for subnet in subnets if subnet[1] in network]):
            what = f"every visitor who reaches a manager by IPv6, because Docker relays them from {inside[0][1]}"
            rest = ",".join(map(str, _without(network, inside)))
            yield text, what, f"{rest} in its place" if rest else "the other ranges without this one"


def _without(network: IPv4Network, subnets: Sequence[IPv4Network]) -> list[IPv4Network]:
    parts = [network]
    for subnet in subnets:
        kept = [part for part in parts if not part.subnet_of(subnet)]
        parts = [rest for part in kept for rest in (part.address_exclude(subnet) if subnet.subnet_of(part) else [part])]
    return sorted(parts)
