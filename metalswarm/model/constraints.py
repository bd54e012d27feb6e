"""Placement constraints of services, as Swarm reads them. Source: swarmkit, manager/constraint/constraint.go."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cache

from metalswarm.model.labels import HERE, VOLUME_LABEL

NODE_LABELS, ENGINE_LABELS = "node.labels.", "engine.labels."
"""Beginnings of the keys that ask for labels."""

_KEY = re.compile(r"[a-z_][a-z0-9\-_.]+", re.IGNORECASE)
_VALUE = re.compile(r"[a-z0-9:\-_\s.*()?+\[\]\\^$|/]+", re.IGNORECASE)
_KEYS = ("node.id", "node.hostname", "node.ip", "node.role", "node.platform.os", "node.platform.arch")
_LABELS = (NODE_LABELS, ENGINE_LABELS)
_VOLUME = f"{NODE_LABELS}{VOLUME_LABEL}"


@dataclass(frozen=True)
class Constraint:
    """A constraint in its parts.

    :ivar key: in small letters, except the name of a label.
    :ivar sign: `==` or `!=`; empty without one.
    """

    key: str
    sign: str
    value: str

    @property
    def label(self) -> str:
        """Name of the node label; empty for another key."""
        return self.key.removeprefix(NODE_LABELS) if self.key.startswith(NODE_LABELS) else ""

    @property
    def fault(self) -> tuple[str, str] | None:
        """Problem of a constraint that Swarm refuses or never meets, and what is allowed."""
        if not self.sign:
            return "has no operator", "== or !="
        if self.key not in _KEYS and not self.key.startswith(_LABELS):
            known = (*_KEYS, *(f"{prefix}<name>" for prefix in _LABELS))
            return "has an unknown key, so that it matches no host", ", ".join(known)
        if not _KEY.fullmatch(self.key):
            return "has a key that Swarm refuses", "letters, digits and -_."
        if not _VALUE.fullmatch(self.value):
            return "has a value that Swarm refuses", "letters, digits, spaces and -_.:/*+?^$|\\()[]"
        return None

    def accepts(self, found: str) -> bool:
        """Return True if a node with this value of the key meets the constraint."""
        if self.key == "node.ip":
            return _is_in(found, self.value) is (self.sign == "==")
        return (found.lower() == self.value.lower()) is (self.sign == "==")

    def fits(self, facts: Mapping[str, str]) -> bool:
        """Return False if a host surely does not meet the constraint.

        :param facts: result of :func:`metalswarm.compose.syntax.constraints.facts_of`.
        """
        found = facts.get(self.key, "" if self.label else None)
        # The engine may report the host's name with its domain.
        value = self.value.partition(".")[0] if self.key == "node.hostname" else self.value
        return found is None or replace(self, value=value).accepts(found)


def _is_in(address: str, network: str) -> bool | None:
    """Return None if either is invalid. Then no constraint is met."""
    try:
        return ipaddress.ip_address(address) in ipaddress.ip_network(network, strict=False)
    except ValueError:
        return None


@cache
def read_constraint(text: str) -> Constraint:
    """Split a constraint into its parts. Swarm looks for `==` first."""
    sign = next((sign for sign in ("==", "!=") if sign in text), "")
    key, _, value = text.partition(sign or "=")
    key = key.strip()
    prefix = next((prefix for prefix in _LABELS if key.lower().startswith(prefix)), key.lower())
    return Constraint(f"{prefix}{key[len(prefix) :]}", sign, value.strip())


def bound_volumes(constraints: Iterable[str]) -> set[str]:
    """Return the volumes to which placement constraints bind a service."""
    return {text.removeprefix(_VOLUME).partition("=")[0].strip() for text in constraints if text.startswith(_VOLUME)}


def with_volumes(constraints: Iterable[str], volumes: Iterable[str] = ()) -> tuple[str, ...]:
    """Return the user's own placement constraints, followed by one for each volume."""
    own = (text for text in constraints if not text.startswith(_VOLUME))
    return (*own, *(f"{_VOLUME}{name} == {HERE}" for name in sorted(volumes)))
