"""Serial number, UUID and MACs of a system (DSP0268: ComputerSystem, EthernetInterface)."""

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Any
from uuid import UUID

from metalswarm.bmc.redfish.systems import Reads, link_to, member_paths
from metalswarm.settings.values.identifiers import own_uuid

_MOST_CARDS = 32
_MAC = re.compile(r"([0-9a-f]{2}:){5}[0-9a-f]{2}")


def read_cards(connection: Reads, resource: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    """Yield the network cards of a system or a manager."""
    if collection := link_to(resource, "EthernetInterfaces"):
        for path in islice(member_paths(connection, collection), _MOST_CARDS):
            yield connection.get(path).json()


def macs_of(cards: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    """List the network cards' MACs in order. Prefers the permanent address."""
    shown = [text_of(card.get("PermanentMACAddress")) or text_of(card.get("MACAddress")) for card in cards]
    spelled = [mac.lower().replace("-", ":") for mac in shown]
    return tuple(dict.fromkeys(mac for mac in spelled if _MAC.fullmatch(mac) and mac != "00:00:00:00:00:00"))


def host_macs(cards: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    """List the MACs of a system, without its USB link to the BMC, whose MAC many servers share."""
    return macs_of(card for card in cards if not link_to(card, "Links", "HostInterface"))


def uuid_of(system: Mapping[str, Any]) -> UUID | None:
    """Return the system's UUID. None if it is missing, invalid or a placeholder."""
    try:
        return UUID(own_uuid(text_of(system.get("UUID"))))
    except ValueError:
        return None


def text_of(value: object) -> str:
    """Return a property that is a short printable text, else an empty string."""
    return value.strip() if isinstance(value, str) and value.isprintable() and len(value) < 200 else ""
