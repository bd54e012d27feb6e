"""The network of a running system, carried over to the RAM system and to the new system. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from ipaddress import ip_address, ip_interface
from typing import Any

from metalswarm.errors import PlanRefused
from metalswarm.host.network_plan import sections
from metalswarm.netboot.kexec.survey import Entry, Survey
from metalswarm.netboot.server.task_archive import RamLink

__all__ = ["copied_network", "ram_link", "refuse_lockout"]

_LACP = "802.3ad"
_SECTIONS = {"card": "ethernets", "bond": "bonds", "vlan": "vlans"}
# Other routes come from the kernel, from routers, or from a routing daemon.
_CONFIGURED = (None, "boot", "static", "dhcp")
_RESCUE = "start the server's rescue system, or set `ssh.address` in the inventory to the address of a network card"


def ram_link(survey: Survey) -> RamLink:
    """Return the network with which the RAM system answers the present SSH connection's client.

    :raises PlanRefused: the RAM system cannot set it up.
    """
    link, address = _holder(survey, survey.address)
    name = link["ifname"]
    if not (cards := _cards(survey, link)):
        what = f"SSH arrives at {name} ({_kind(survey, link)}), and the RAM system sets up only cards, VLANs and bonds"
        raise PlanRefused(f"{what} with LACP or a backup card", next_step=_RESCUE)
    if survey.reply["dev"] != name or "via" in survey.reply:
        what = f"SSH arrives at {name}, but the replies to {survey.client} take no gateway of that network"
        raise PlanRefused(what, seen=f"they leave through {survey.reply['dev']}", next_step=_RESCUE)
    is_tagged = _kind(survey, link) == "vlan"
    lacp = _details(survey.links[link["link"]] if is_tagged else link).get("mode") == _LACP
    macs = tuple(map(_own_mac, cards))
    return RamLink(
        macs=macs[:1],
        address=_with_prefix(address),
        gateway=survey.reply.get("gateway") or _default_gateway(survey, name),
        vlan=_details(link)["id"] if is_tagged else 0,
        lacp=lacp,
        members=macs[1:] if lacp else (),
        mtu=link["mtu"],
    )


def copied_network(survey: Survey) -> dict[str, Any]:
    """Return a netplan document with the addresses and routes of all cards, bonds and VLANs.

    Leased addresses become static, because a DHCP server may give another system another address.
    """
    document: dict[str, Any] = {"version": 2}
    used = [link for link in survey.links.values() if _cards(survey, link) and _addresses(survey, link)]
    for link in (part for top in used for part in _with_lower_links(survey, top)):
        section = document.setdefault(_SECTIONS[_kind(survey, link)], {})
        section[link["ifname"]] = _device(survey, link) | _addressing(survey, link)
    return document


def refuse_lockout(survey: Survey, link: RamLink, document: Mapping[str, Any], inventory_address: str) -> None:
    """Refuse a new system that would not answer where the running one does.

    :param document: its network, for netplan.
    :raises PlanRefused: with the difference.
    """
    found = {address: _section_with(survey, document, address) for address in (survey.address, inventory_address)}
    lacking = [f"the address {address}" for address, section in found.items() if section is None]
    if (section := found[survey.address]) is not None:
        lacking += _differences(survey, link, document, section)
    if lacking:
        raise PlanRefused(
            f"the new system would be unreachable, because its network lacks {' and '.join(lacking)}",
            seen=f"the running system answers {survey.client} from {link.address} on {survey.reply['dev']}",
            next_step="correct `network` of its pool in the stack file. Without `network`, the new system gets the "
            "addresses of the running system's cards, bonds and VLANs",
        )


def _section_with(survey: Survey, document: Mapping[str, Any], address: str) -> Entry | None:
    parts = sections(document).values()
    static = [part for part in parts if any(each.partition("/")[0] == address for each in part.get("addresses", ()))]
    is_leased = any(each["local"] == address and each.get("dynamic") for _, each in _all_addresses(survey))
    return next(iter(static or (part for part in parts if part.get("dhcp4") and is_leased)), None)


def _differences(survey: Survey, link: RamLink, document: Mapping[str, Any], section: Entry) -> Iterator[str]:
    if section.get("id", 0) != link.vlan:
        yield f"VLAN {link.vlan}" if link.vlan else "an untagged address"
    below = sections(document)[section["link"]] if "link" in section else section
    if link.lacp and below.get("parameters", {}).get("mode") != _LACP:
        yield "the LACP bond"
    gateways = {route.get("via") for route in section.get("routes", ())}
    is_near = any(ip_address(survey.client) in ip_interface(each).network for each in section.get("addresses", ()))
    is_direct = "gateway" not in survey.reply and (is_near or None in gateways)
    if not (section.get("dhcp4") or is_direct or link.gateway in gateways):
        yield f"the gateway {link.gateway}" if link.gateway else f"a route to {survey.client}"


def _all_addresses(survey: Survey) -> Iterator[tuple[Entry, Entry]]:
    return ((link, address) for link in survey.links.values() for address in link.get("addr_info", ()))


def _holder(survey: Survey, address: str) -> tuple[Entry, Entry]:
    for link, each in _all_addresses(survey):
        if each["local"] == address:
            return link, each
    raise PlanRefused(f"SSH arrives at {address}, which none of its interfaces has", next_step=_RESCUE)


def _kind(survey: Survey, link: Entry) -> str:
    if link["ifname"] in survey.wireless:
        return "wireless"
    return str(link.get("linkinfo", {}).get("info_kind") or link["link_type"].replace("ether", "card"))


def _details(link: Entry, key: str = "info_data") -> Entry:
    return dict(link.get("linkinfo", {}).get(key, {}))


def _own_mac(card: Entry) -> str:
    return str(card.get("permaddr") or _details(card, "info_slave_data").get("perm_hwaddr") or card["address"])


def _lower_links(survey: Survey, link: Entry) -> list[Entry]:
    """Return the members of a bond, the active ones first, or the link of a VLAN."""
    lower = (
        each for name, each in survey.links.items() if each.get("master") == link["ifname"] or name == link.get("link")
    )
    return sorted(lower, key=lambda each: _details(each, "info_slave_data").get("state") != "ACTIVE")


def _with_lower_links(survey: Survey, link: Entry) -> Iterator[Entry]:
    yield link
    for lower in _lower_links(survey, link) if _kind(survey, link) != "card" else ():
        yield from _with_lower_links(survey, lower)


def _cards(survey: Survey, link: Entry) -> list[Entry]:
    """Return the cards that carry an interface. None unless it is a card, a bond of cards, or a VLAN on one of them."""
    kind, lower = _kind(survey, link), _lower_links(survey, link)
    kinds = {_kind(survey, each) for each in lower}
    if kind == "vlan" and kinds in ({"card"}, {"bond"}):
        return _cards(survey, lower[0])
    if kind == "bond" and kinds == {"card"} and _details(link)["mode"] in (_LACP, "active-backup"):
        return lower
    return [link] if kind == "card" else []


def _with_prefix(address: Entry) -> str:
    return f"{address['local']}/{address['prefixlen']}"


def _addresses(survey: Survey, link: Entry) -> list[str]:
    """Return the addresses to keep: no floating ones, and none that IPv6 makes by itself."""

    def lasts(each: Entry) -> bool:
        is_automatic = each["family"] == "inet6" and each.get("dynamic")
        return each["scope"] == "global" and each.get("label") != "floating" and not is_automatic

    return [_with_prefix(each) for each in link.get("addr_info", ()) if lasts(each) or each["local"] == survey.address]


def _default_gateway(survey: Survey, name: str) -> str:
    own = (route for route in survey.routes if route["dst"] == "default" and route.get("dev") == name)
    gateways = (str(route["gateway"]) for route in own if "gateway" in route)
    return next((gateway for gateway in gateways if (":" in gateway) == (":" in survey.address)), "")


def _device(survey: Survey, link: Entry) -> dict[str, Any]:
    kind, details = _kind(survey, link), _details(link)
    if kind == "vlan":
        return {"id": details["id"], "link": link["link"], "mtu": link["mtu"]}
    if kind == "card":
        return {"match": {"macaddress": _own_mac(link)}, "mtu": link["mtu"], "optional": "master" in link}
    parameters = {"mode": details["mode"], "mii-monitor-interval": details["miimon"] or 100}
    if details["mode"] == _LACP:
        parameters |= {"lacp-rate": details["ad_lacp_rate"], "transmit-hash-policy": details["xmit_hash_policy"]}
    members = [each["ifname"] for each in _lower_links(survey, link)]
    return {"interfaces": members, "macaddress": link["address"], "mtu": link["mtu"], "parameters": parameters}


def _addressing(survey: Survey, link: Entry) -> dict[str, Any]:
    if not (addresses := _addresses(survey, link)):
        return {}
    own = (each for each in survey.routes if each.get("dev") == link["ifname"] and "via" not in each)
    routes = [_route(each, addresses) for each in own if each.get("protocol") in _CONFIGURED]
    made = {"addresses": addresses, "routes": routes, "nameservers": survey.dns and {"addresses": [*survey.dns]}}
    return {key: value for key, value in made.items() if value}


def _route(route: Entry, addresses: list[str]) -> dict[str, Any]:
    via = route.get("gateway", "")
    anywhere = "::/0" if ":" in via else "0.0.0.0/0"
    made: dict[str, Any] = {"to": anywhere if route["dst"] == "default" else str(ip_interface(route["dst"]))}
    made |= {"via": via} if via else {"scope": "link"}
    if via and not any(ip_address(via) in ip_interface(each).network for each in addresses):
        made["on-link"] = True
    return made | ({"metric": route["metric"]} if "metric" in route else {})
