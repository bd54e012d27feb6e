"""Fields of networks, secrets and configs, as the API of a manager lists them."""

import hashlib
import ipaddress
import json
from collections.abc import Mapping
from typing import Any

from metalswarm.model.entries import Entry
from metalswarm.model.labels import DEFINITION

# The engine adds this option to every overlay network.
_VXLAN_IDS = "com.docker.network.driver.overlay.vxlanid_list"


def id_of(entry: Entry) -> str:
    return str(entry.get("ID") or entry["Id"])


def name_of(entry: Entry) -> str:
    return str((entry.get("Spec") or entry)["Name"])


def labels_of(entry: Entry) -> Mapping[str, str]:
    return (entry.get("Spec") or entry).get("Labels") or {}


def with_labels(entry: Entry, labels: Mapping[str, str]) -> dict[str, Any]:
    return {**entry, "labels": {**(entry.get("labels") or {}), **labels}}


def subnets_in(entry: Entry) -> list[str]:
    return [str(one["subnet"]) for one in (entry.get("ipam") or {}).get("config") or () if one.get("subnet")]


def is_overlay(driver: str | None) -> bool:
    """Return True for a driver whose subnets the swarm assigns. Other drivers have addresses of their own."""
    return (driver or "overlay") == "overlay"


def subnet_configs(network: Entry) -> list[Entry]:
    return [one for one in (network.get("IPAM") or {}).get("Config") or () if one.get("Subnet")]


def overlap(one: str, other: str) -> bool:
    first, second = (ipaddress.ip_network(text, strict=False) for text in (one, other))
    return first.version == second.version and first.overlaps(second)


def definition_of(entry: Entry) -> str:
    """Return a digest of what Docker cannot change in a network."""
    fixed = {key: value for key, value in entry.items() if key not in ("name", "labels") and value}
    if fixed.get("driver") == "overlay":
        del fixed["driver"]
    return hashlib.sha256(json.dumps(fixed, sort_keys=True).encode()).hexdigest()[:16]


def is_defined_by(network: Entry, entry: Entry) -> bool:
    """Return True if an existing network is as the file says."""
    if definition := labels_of(network).get(DEFINITION):
        return definition == definition_of(entry)
    options = {key: value for key, value in (network.get("Options") or {}).items() if key != _VXLAN_IDS}
    # Docker chooses a subnet where none is wanted.
    subnets = {one["Subnet"] for one in subnet_configs(network)}
    return (
        network.get("Driver", "overlay") == (entry.get("driver") or "overlay")
        and bool(network.get("Internal")) == bool(entry.get("internal"))
        and (bool(network.get("Attachable")) or not entry.get("attachable"))
        and options == (entry.get("driver_opts") or {})
        and {*subnets_in(entry)} <= subnets
    )
