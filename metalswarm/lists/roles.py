"""Roles and groups in a list, which tell servers from other devices."""

from __future__ import annotations

import re
from collections.abc import Iterable

from metalswarm.lists.rows import Row
from metalswarm.settings.initial import Fitness

__all__ = ["fitness_of", "other_device", "role_titles"]

_TITLE = re.compile(
    r"((device|host|node|server)[ _.-]?)?(roles?|type|function|category|class|groups?)(\.(name|slug))?", re.IGNORECASE
)
_DEVICE = r"switch(es)?|pdus?|access ?points?|w?aps?|ups|patch ?panels?|printers?|power (strip|distribution)"
# In Ansible, a group of this name often has Linux servers.
_APPLIANCE = r"routers?|firewalls?|leaf|spine|tor|console servers?|wireless|wlan"
# A domain controller or a wireless one leads no cluster.
_MANAGER = r"managers?|masters?|(^|(swarm|docker|cluster|kube|k s) )controllers?|control ?planes?"
_WORKER = r"workers?|agents?"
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
    if found := _find(f"{_DEVICE}|{_APPLIANCE}", roles):
        # "AP server" is short for application server.
        return "" if _find("(?<!console )(?<!terminal )servers?", [found]) else found
    groups = (group for group in row.groups if not _find("servers?|hosts?|nodes?|clients?", [group]))
    return "" if _find(f"{_MANAGER}|{_WORKER}", (*roles, *row.groups)) else _find(_DEVICE, groups)


def fitness_of(row: Row, name: str) -> Fitness:
    """Return how well the server of a row suits as a manager."""
    said = (*_roles(row), *row.groups)
    if _find(_MANAGER, said):
        return Fitness.MANAGER
    if _find(_WORKER, said):
        return Fitness.WORKER
    if _find(f"{_DEVICE}|sw", [name.partition(".")[0]]) and not _find("servers?", said):
        return Fitness.DEVICE
    if _find(f"{_APPLIANCE}|network(ing)?", said) and not _find("servers?", said):
        return Fitness.DEVICE
    return Fitness.OTHER_WORK if _find(f"{_STORAGE}|{_APPLIANCE}|controllers?", said) else Fitness.UNKNOWN
