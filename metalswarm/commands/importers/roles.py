"""Roles and groups in a list, which tell servers from other devices."""

import re
from collections.abc import Iterable, Sequence

from metalswarm.commands.importers.rows import Row
from metalswarm.settings.writing.initial import Fitness

_TITLE = re.compile(
    r"((asset|device|equipment|hardware|host|node|server)[ _.-]?)?"
    r"(roles?|type|kind|function|purpose|category|class|groups?)([ _.](name|slug))?",
    re.IGNORECASE,
)
_FREE_TEXT = re.compile(r"description|(device_type\.)?model|tags(\.name)?", re.IGNORECASE)
_CERTAIN = r"(access|core|leaf|mgmt|spine|tor)?switch(es)?|(rack)?pdus?|access ?points?"
# `ap-south` is a region.
_DEVICE = rf"{_CERTAIN}|w?aps?(?! (north|south|east))|ups|patch ?panels?|printers?|power (strip|distribution)"
_DEVICE_NAME = rf"{_DEVICE}|(access|core|leaf|mgmt|spine|tor)?sw|router"
# A switch may be in the server room.
_SERVER = r"(?<!console )(?<!terminal )servers?(?! (room|rack|switch|pdu))"
# Also in one word, as in `webservers`. An observer is none.
_ANY_SERVER = rf"(?!console|term|serial|print|observer)[a-z]*{_SERVER}"
# In Ansible, a group of this name often has Linux servers.
_APPLIANCE = r"routers?|firewalls?|leaf|spine|tor|console servers?|wireless|wlan|wi ?fi"
# A domain controller or a wireless one leads no cluster.
_MANAGER = r"managers?|masters?|leaders?|(^|(swarm|docker|cluster|kube|k s) )controllers?|control ?planes?"
_WORKER = r"workers?|agents?"
_MACHINE = r"compute|hypervisors?|bare ?metal|^nodes?$"
# Such a host may run Linux, and even Docker.
_NO_SERVER = r"workstations?|laptops?|desktops?|leafs|leaves|spines"
_STORAGE = r"storage|nas|san|filers?|backups?"


def role_titles(row: Row) -> list[str]:
    """Return the columns that tell what a device is for."""
    return [title for title in row.values if _TITLE.fullmatch(title)]


def _roles(row: Row) -> list[str]:
    return [text for title in role_titles(row) for text in row.values[title]]


def _find(words: str, texts: Iterable[str]) -> str:
    """Return the first text that has one of the words."""
    return next((text for text in texts if re.search(rf"\b({words})\b", re.sub("[^a-z]+", " ", text.lower()))), "")


def other_device(row: Row) -> str:
    """Return the role or group which says that a row is no server; empty without one."""
    roles = _roles(row)
    # "AP server" is short for application server.
    devices = (role for role in roles if not _find(f"{_SERVER}|swarm|docker", [role]))
    # Beside the role of a server, a type is a model number.
    if found := _find(_CERTAIN if _find(_SERVER, roles) else f"{_DEVICE}|{_APPLIANCE}", devices):
        return found
    groups = (group for group in row.groups if not _find("servers?|hosts?|nodes?|clients?", [group]))
    return "" if _find(f"{_MANAGER}|{_WORKER}|swarm|docker", (*roles, *row.groups)) else _find(_DEVICE, groups)


def _is_described_as_device(row: Row) -> bool:
    """Return True for a text such as "Core switch", but not for "on switch 2"."""
    texts = (text for title, several in row.values.items() if _FREE_TEXT.fullmatch(title) for text in several)
    return bool(_find(_CERTAIN, (text for text in texts if not _find(f"{_SERVER}|at|behind|on|to|via", [text]))))


def fitness_of(row: Row, name: str) -> Fitness:
    """Return how well the server of a row suits as a manager."""
    said = (*_roles(row), *row.groups)
    # A stack of switches has a master too.
    if _find(_CERTAIN, row.groups) and not _find(f"{_SERVER}|swarm|docker|managers?|{_WORKER}", said):
        return Fitness.DEVICE
    if _find(_MANAGER, said):
        return Fitness.MANAGER
    if _find(_WORKER, said):
        return Fitness.WORKER
    if (_find(_DEVICE_NAME, [name.partition(".")[0]]) or _is_described_as_device(row)) and not _find("servers?", said):
        return Fitness.DEVICE
    if _find(f"{_APPLIANCE}|network(ing)?|^power$|cameras?", said) and not _find("servers?|swarm|docker", said):
        return Fitness.DEVICE
    return _fitness_by_work(said)


def _fitness_by_work(roles: Sequence[str]) -> Fitness:
    """Rank a host that is neither a device, a manager nor a worker."""
    if _find(_NO_SERVER, roles) and not _find(f"swarm|{_SERVER}", roles):
        return Fitness.NO_SERVER
    if _find("swarm|docker", roles):
        return Fitness.MEMBER
    if _find(f"{_STORAGE}|{_APPLIANCE}|controllers?", roles):
        return Fitness.OTHER_WORK
    return Fitness.SERVER if _find(f"{_ANY_SERVER}|{_MACHINE}", roles) else Fitness.UNKNOWN
