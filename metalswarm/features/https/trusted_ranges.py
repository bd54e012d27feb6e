"""Refusals of address ranges that trust every visitor with IPv6. No I/O.

Docker relays IPv6 connections to the proxy by IPv4, from the gateway of docker_gwbridge.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from ipaddress import IPv4Interface, IPv4Network, ip_interface
from typing import Any

from metalswarm.compose.checked import CheckedCluster, CheckedService
from metalswarm.compose.services.traefik_labels import Definition, definitions_in
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.model.finding import Cure, Finding, Look
from metalswarm.settings.checking.networks import bridges, parse_address
from metalswarm.settings.sections.https import HttpsSpec

_CLIENT_IP = re.compile(r"(?<![!\w])ClientIP\s*\(([^()]*)\)", re.IGNORECASE)
_TRUSTED = re.compile(r"(--entrypoints\.[^.]+\.\w+\.trustedips)[= ](.*)", re.IGNORECASE)
# With these, the list is compared with a header, and not with the address of the connection.
_BY_HEADER = (".ipstrategy.depth", ".ipstrategy.excludedips")


def check_trusted_ranges(checked: CheckedCluster, https: HttpsSpec, routed: Sequence[CheckedService]) -> None:
    gateways = _expected_gateways(checked)
    for service in routed:
        for label, ranges in _admitted_ranges(service.deploy.get("labels") or {}):
            for text, what, allowed in _too_wide(ranges, gateways):
                service.refuse_update(("deploy", "labels", label), f"admits {what}", allowed, value=text)
    for option, ranges in _trusted_ranges(https):
        for text, what, allowed in _too_wide(ranges, gateways):
            place = ("clusters", checked.cluster.name, HTTPS, "options")
            checked.problems.harms.add(place, f"{option} believes the claimed address of {what}", allowed, value=text)


def relayed_ranges(
    https: HttpsSpec, services: Mapping[str, Mapping[str, Any]], read_gateways: Callable[[], Sequence[IPv4Interface]]
) -> Iterator[Finding]:
    """Compare the ranges with the gateways that the managers have. Without any range, these are not read.

    :param services: the labels of each routed service.
    """
    places = [(f"{option} in `https.options`", ranges) for option, ranges in _trusted_ranges(https)]
    for name, labels in sorted(services.items()):
        places += [(f"the label {label} of {name}", ranges) for label, ranges in _admitted_ranges(labels) if ranges]
    gateways = read_gateways() if places else ()
    for place, ranges in places:
        for text, what, allowed in _too_wide(ranges, gateways):
            cure = Cure(Look(f"remove {text} from {place}, and write {allowed}"))
            yield Finding.fault("range-too-wide", place, f"{text} in {place} trusts {what}", cure)


def _expected_gateways(checked: CheckedCluster) -> list[IPv4Interface]:
    """Return those of new managers. Docker chooses the subnet of docker_gwbridge beside a host's own network."""
    subnets = set()
    for host in (checked.fleet.hosts[name] for name in checked.cluster.managers):
        address = (host.network and host.network.address) or parse_address(host.access.own_address)
        own = [ip_interface(address).network] if address else []
        subnets.add(bridges({**checked.fleet.docker.daemon, **host.daemon}, own, in_swarm=True)[-1].subnet)
    return sorted(IPv4Interface((one[1], one.prefixlen)) for one in subnets if isinstance(one, IPv4Network))


def _trusted_ranges(https: HttpsSpec) -> list[tuple[str, list[str]]]:
    return [(option[1], option[2].split(",")) for option in filter(None, map(_TRUSTED.fullmatch, https.options))]


def _admitted_ranges(labels: Mapping[str, Any]) -> Iterator[tuple[str, list[str]]]:
    """Yield each label that admits visitors by their address, with its ranges."""
    for middleware in definitions_in(labels, "middleware"):
        for option in () if _reads_header(middleware) else ("ipallowlist.sourcerange", "ipwhitelist.sourcerange"):
            yield middleware.label(option), middleware.values(option)
    for router in definitions_in(labels, "router"):
        yield router.label("rule"), re.findall(r"[\w.:/]+", " ".join(_CLIENT_IP.findall(router.rule)))


def _reads_header(middleware: Definition) -> bool:
    return any(option.endswith(_BY_HEADER) and value not in ("", "0") for option, value in middleware.options.items())


def _too_wide(ranges: Sequence[str], gateways: Sequence[IPv4Interface]) -> Iterator[tuple[str, str, str]]:
    """Yield each range that has a gateway, with those whom it trusts and the ranges that replace it."""
    for text in map(str.strip, ranges):
        try:
            network = IPv4Network(text, strict=False)
        except ValueError:  # a range of IPv6, or one that Traefik reports itself
            continue
        # A range of all addresses is meant to admit everyone.
        if network.prefixlen and (inside := [gateway for gateway in gateways if gateway.ip in network]):
            what = f"every visitor who reaches a manager by IPv6, because Docker relays them from {inside[0].ip}"
            rest = ",".join(map(str, _without(network, [gateway.network for gateway in inside])))
            yield text, what, f"{rest} in its place" if rest else "the other ranges without this one"


def _without(network: IPv4Network, subnets: Sequence[IPv4Network]) -> list[IPv4Network]:
    parts = [network]
    for subnet in subnets:
        kept = [part for part in parts if not part.subnet_of(subnet)]
        parts = [rest for part in kept for rest in (part.address_exclude(subnet) if subnet.subnet_of(part) else [part])]
    return sorted(parts)
