"""Comparison of a new system's network with the running one. Nothing rolls an installation back. No I/O."""

from collections.abc import Iterator, Mapping
from ipaddress import ip_address, ip_interface
from typing import Any

from metalswarm.errors import PlanRefused
from metalswarm.host.network_plan import sections
from metalswarm.netboot.kexec.survey import Entry, Survey
from metalswarm.netboot.server.task_archive import RamLink

_ANYWHERE = "0.0.0.0/0"
_DHCP_METRIC = 100


def refuse_lockout(survey: Survey, link: RamLink, document: Mapping[str, Any], inventory_address: str) -> None:
    """Refuse a new system that may not answer where the running one does, or could not fetch packages.

    :param document: its network, for netplan.
    :raises PlanRefused: with the difference.
    """
    parts = sections(document)
    found = {address: _part_with(survey, parts, address) for address in (survey.address, inventory_address)}
    faults = [f"lacks the address {address}" for address, part in found.items() if part is None]
    if (own := found[survey.address]) is not None:
        faults += [*_other_link(survey, link, parts, own), *_other_reply(survey, link, parts, own)]
        faults += _lost_services(survey, parts)
    if faults:
        raise PlanRefused(
            f"the new system could be cut off, because its network {' and '.join(faults)}",
            seen=f"the running system answers {survey.client} from {link.address} on {survey.reply['dev']}",
            next_step="install the host in a pool whose `network` describes the running one. Change the network "
            "afterwards, when a faulty change is rolled back",
        )


def _part_with(survey: Survey, parts: Mapping[str, Entry], address: str) -> Entry | None:
    for part in parts.values():
        if any(each.partition("/")[0] == address for each in part.get("addresses", ())):
            return part
    is_leased = any(each["local"] == address and each.get("dynamic") for _, each in survey.addresses)
    return next((part for part in parts.values() if part.get("dhcp4") and is_leased), None)


def _other_link(survey: Survey, link: RamLink, parts: Mapping[str, Entry], own: Entry) -> Iterator[str]:
    if own.get("id", 0) != link.vlan:
        yield f"lacks VLAN {link.vlan}" if link.vlan else f"adds VLAN {own['id']}"
    running = survey.links[survey.reply["dev"]]
    running = survey.links[running["link"]] if link.vlan else running
    was = running.get("linkinfo", {}).get("info_data", {}).get("mode")
    mode = parts.get(own.get("link", ""), own).get("parameters", {}).get("mode")
    if mode != was and (mode or link.lacp):
        yield "lacks the LACP bond" if link.lacp else f"has an untried bond ({mode})"
    if own["mtu"] > link.mtu:
        yield f"raises the MTU from {link.mtu} to {own['mtu']}"


def _other_reply(survey: Survey, link: RamLink, parts: Mapping[str, Entry], own: Entry) -> Iterator[str]:
    """Compare the routes that the kernel would choose for the SSH client."""
    client, gateway = ip_address(survey.client), survey.reply.get("gateway")
    if survey.reply.get("protocol") == "ra" and own.get("accept-ra", True):
        return
    ranked: dict[tuple[int, int], list[bool]] = {}
    for part in parts.values():
        for route in _routes(part, link):
            if client in (network := ip_interface(route["to"]).network):
                is_same = part is own and route.get("via") in (gateway, link.gateway)
                ranked.setdefault((-network.prefixlen, route.get("metric", 0)), []).append(is_same)
    if not (ranked and all(ranked[min(ranked)])):
        yield f"lacks the route to {client}" + (f" via {gateway}" if gateway else "")


def _routes(part: Entry, link: RamLink) -> list[Entry]:
    leased = [{"to": _ANYWHERE, "via": link.gateway, "metric": _DHCP_METRIC}] if part.get("dhcp4") else []
    return [*({"to": address} for address in part.get("addresses", ())), *part.get("routes", ()), *leased]


def _lost_services(survey: Survey, parts: Mapping[str, Entry]) -> Iterator[str]:
    if any(part.get("dhcp4") for part in parts.values()):
        return
    if survey.has_dns and not any("nameservers" in part for part in parts.values()):
        yield "lacks DNS servers"
    # Only routes of IPv6 have a preference.
    had_default = any(route["dst"] == "default" and "pref" not in route for route in survey.routes)
    if had_default and _ANYWHERE not in (route["to"] for part in parts.values() for route in part.get("routes", ())):
        yield "lacks a default route"
