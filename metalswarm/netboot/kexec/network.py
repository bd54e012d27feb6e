"""The network of a running system, carried over to the RAM system and to the new system. No I/O."""

from collections.abc import Iterator, Mapping
from ipaddress import ip_interface
from typing import Any

from metalswarm.errors import PlanRefused
from metalswarm.netboot.kexec.survey import Entry, Survey
from metalswarm.netboot.server.task_archive import RamLink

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
    if "master" not in cards[0] and _own_mac(cards[0]) != cards[0]["address"]:
        what = f"{cards[0]['ifname']} uses the MAC {cards[0]['address']}, and the RAM system would use the card's own"
        raise PlanRefused(what, next_step="give the card its own MAC again, or start the server's rescue system")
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


def needs_netplan(document: Mapping[str, Any]) -> bool:
    """Return True unless a copied network has only cards with gateways in their subnets, which each image sets up."""
    routes = [route for card in document.get("ethernets", {}).values() for route in card.get("routes", ())]
    is_unusual = any("via" not in each or ("on-link" in each and ":" not in each["via"]) for each in routes)
    return is_unusual or "bonds" in document or "vlans" in document


def _holder(survey: Survey, address: str) -> tuple[Entry, Entry]:
    for link, each in survey.addresses:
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
    routes = [each for each in routes if "via" in each or not _is_near(each["to"], addresses)]
    made = {"addresses": addresses, "routes": routes, "nameservers": survey.dns and {"addresses": [*survey.dns]}}
    return {key: value for key, value in made.items() if value}


def _is_near(target: str, addresses: list[str]) -> bool:
    """Return True if an address or a network lies in the network of one of the addresses."""
    network = ip_interface(target).network
    return any(all(end in ip_interface(each).network for end in (network[0], network[-1])) for each in addresses)


def _route(route: Entry, addresses: list[str]) -> dict[str, Any]:
    via = route.get("gateway", "")
    anywhere = "::/0" if ":" in via or "pref" in route else "0.0.0.0/0"
    made: dict[str, Any] = {"to": anywhere if route["dst"] == "default" else str(ip_interface(route["dst"]))}
    made |= {"via": via} if via else {"scope": "link"}
    if via and not _is_near(via, addresses):
        made["on-link"] = True
    return made | ({"metric": route["metric"]} if "metric" in route else {})
