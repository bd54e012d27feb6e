"""Fields of services, networks, secrets and configs, as the API of a manager lists them."""

import hashlib
import ipaddress
import json
from collections.abc import Mapping
from typing import Any

from metalswarm.compose.services.volumes import Mount

Entry = Mapping[str, Any]

DEFINITION = "metalswarm.definition"
"""Label of a network with the digest of what Docker cannot change in it."""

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


def networks_of(service: Entry) -> set[str]:
    """Return the IDs of a service's networks."""
    template = service["Spec"]["TaskTemplate"]
    return {str(one["Target"]) for one in template.get("Networks") or service["Spec"].get("Networks") or ()}


def mounts_of(service: Entry) -> list[Mount]:
    container = service["Spec"]["TaskTemplate"].get("ContainerSpec") or {}
    return [_mount(given) for given in container.get("Mounts") or ()]


def _mount(given: Mapping[str, Any]) -> Mount:
    volume = given.get("VolumeOptions") or {}
    driver = volume.get("DriverConfig") or {}
    return Mount(
        given.get("Type") or "bind",
        given.get("Source") or "",
        given.get("Target") or "",
        bool(given.get("ReadOnly")),
        driver.get("Name") or "local",
        driver.get("Options") or {},
        volume.get("Labels") or {},
    )


def written_by(service: Entry) -> set[str]:
    """Return the volumes that a service can write to."""
    return {mount.source for mount in mounts_of(service) if mount.kind == "volume" and not mount.read_only}


def ports_of(service: Entry, mode: str = "ingress") -> frozenset[tuple[int, str]]:
    ports = (service["Spec"].get("EndpointSpec") or {}).get("Ports") or ()
    return frozenset(
        (int(port["PublishedPort"]), port.get("Protocol", "tcp"))
        for port in ports
        if port.get("PublishedPort") and port.get("PublishMode", "ingress") == mode
    )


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


def update_status(service: Entry) -> Mapping[str, str]:
    return service.get("UpdateStatus") or {}
