"""Search for a host's system on a BMC: by `bmc.system`, else by serial number or UUID."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from metalswarm.bmc.errors import AGAIN, RESTART, advice, failure
from metalswarm.bmc.quirks import Device, treatment_of
from metalswarm.bmc.redfish.connection import RedfishConnection
from metalswarm.bmc.redfish.http import Answer, object_at
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.values.identifiers import same_serial, same_uuid

_MOST_PAGES = 20
# Characters of a valid path. Others would start a query, a fragment, or another server's name.
_PLAIN = re.compile(r"/(?!/)[!-~]*")
_MARKS = frozenset('#?\\"<>')


@dataclass(frozen=True)
class _Member:
    path: str
    serial: str = ""
    uuid: str = ""

    @property
    def id(self) -> str:
        return self.path.rstrip("/").rpartition("/")[2]

    def __str__(self) -> str:
        known = [f"{what} {value}" for what, value in (("serial", self.serial), ("uuid", self.uuid)) if value]
        return self.id + (f" ({', '.join(known)})" if known else "")


def find_system(connection: RedfishConnection, root: Mapping[str, Any]) -> str:
    """Return the path of the host's system.

    :param root: the service root.
    :raises BmcError: PROTOCOL with the list of systems if none or several match; or a failed request.
    """
    members = [_Member(path) for path in member_paths(connection, systems_of(root))]
    address = connection.address
    if address.system:
        # The path selects one of several systems with the same Id.
        wanted = address.system.rstrip("/").lower()
        fitting = [each for each in members if wanted in (each.id.lower(), each.path.rstrip("/").lower())]
    elif len(members) == 1:
        fitting = members
    else:
        members = [_with_ids(connection, root, member) for member in members]
        fitting = [member for member in members if _belongs(member, address)]
    if len(fitting) != 1:
        raise _no_single_system(address, members)
    return fitting[0].path


def link_to(resource: Mapping[str, Any], *keys: str) -> str:
    """Return the path that a resource names under its keys. Empty if missing, invalid, or on another server."""
    value: Any = resource
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else None
    if isinstance(value, list):
        value = value[0] if value else None
    path = object_at(value).get("@odata.id")
    return path if isinstance(path, str) and _PLAIN.fullmatch(path) and not _MARKS & set(path) else ""


def device_of(root: Mapping[str, Any], system: Mapping[str, Any]) -> Device:
    """Describe a BMC for the table of quirks. Leaves out the firmware version, which costs another request.

    :param system: empty if unknown.
    """
    makers = [system.get("Manufacturer"), root.get("Vendor"), *object_at(root, "Oem")]
    return Device(maker=_words(makers), product=_words([system.get("Model"), root.get("Product")]))


def _words(values: Sequence[Any]) -> str:
    return " ".join(str(value) for value in values if value)


def systems_of(root: Mapping[str, Any]) -> str:
    """Return the path of a service's systems."""
    return link_to(root, "Systems") or "/redfish/v1/Systems"


class Reads(Protocol):
    def get(self, path: str) -> Answer:
        """Read a resource."""


def member_paths(connection: Reads, collection: str) -> Iterator[str]:
    """Yield the paths of a collection's members from all its pages.

    :raises BmcError: the BMC does not return the collection.
    """
    return filter(None, (link_to(member) for member in members_of(connection, collection)))


def members_of(connection: Reads, collection: str) -> Iterator[dict[str, Any]]:
    """Yield the members of a collection from all its pages: links, or whole resources as in a log.

    :raises BmcError: the BMC does not return the collection.
    """
    for _ in range(_MOST_PAGES):
        page = connection.get(collection).json()
        members = page.get("Members")
        if isinstance(members, list):
            yield from (member for member in members if isinstance(member, dict))
        if not (collection := next_page(page)):
            return


def next_page(page: Mapping[str, Any]) -> str:
    """Return the path and query of a collection's next page. Empty if missing, invalid, or on another server."""
    following = page.get("Members@odata.nextLink")
    return following if isinstance(following, str) and _PLAIN.fullmatch(following) else ""


def _with_ids(connection: RedfishConnection, root: Mapping[str, Any], member: _Member) -> _Member:
    system = connection.get(member.path).json()
    serial = system.get(treatment_of(device_of(root, system)).serial)
    return _Member(member.path, str(serial or ""), str(system.get("UUID") or "").lower())


def _belongs(member: _Member, address: BmcAddress) -> bool:
    return bool(same_uuid(address.uuid, member.uuid) or same_serial(address.serial, member.serial))


def _choose(address: BmcAddress, members: Sequence[_Member]) -> str:
    if not members:
        return advice(f"{RESTART}, then {AGAIN}", address)
    path = f"hosts.{address.host}.bmc.system"
    return (
        f"look for the system of {address.host} on the BMC's web page, and set `{path}` in the inventory to its name. "
        "The host's serial or uuid in the inventory identifies it too"
    )


def _no_single_system(address: BmcAddress, members: Sequence[_Member]) -> BmcError:
    listed = ", ".join(map(str, members)) or "none"
    if address.system:
        what = f"has no system {address.system}"
    elif not members:
        what = "has no system"
    else:
        what = f"has {len(members)} systems, and the host's serial or uuid does not match exactly one"
    return failure(
        address,
        BmcFault.PROTOCOL,
        what,
        seen=f"systems: {listed}",
        next_step=_choose(address, members),
    )
