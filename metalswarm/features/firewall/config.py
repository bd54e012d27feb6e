"""Host firewall. Cluster ports are open to members only, and SSH and the APIs also to `admins`."""

import re
from ipaddress import ip_network
from typing import Annotated, Any, Self

from pydantic import Field, model_validator

from metalswarm.features.firewall.spec import CLUSTER_PORTS, GROUPS, covers
from metalswarm.features.firewall.spec import derive as derive  # the settings look it up here
from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.values.rules import Rules, problem


def _network(value: str) -> str:
    try:
        if re.fullmatch(r"[0-9A-Fa-f:.]+(/\d+)?", value):
            ip_network(value)
            return value
    except ValueError:
        pass
    raise problem("is not an address or network", "IPv4 or IPv6, like 10.77.9.5 or 10.77.9.0/24, without host bits")


def _sources(value: Any) -> Any:
    if isinstance(value, list) and value:
        return [each if each in GROUPS else _network(str(each)) for each in value]
    if value in GROUPS:
        return [value]
    raise problem("is not a source", f"{', '.join(GROUPS)}, or a list of these, addresses and networks")


def _ports(given: dict[str, Any]) -> dict[str, Any]:
    ports = {}
    for key, sources in given.items():
        found = re.fullmatch(r"([1-9][0-9]*)(?:-([1-9][0-9]*))?(/tcp|/udp)?", key)
        if not found or not int(found[1]) <= int(found[2] or found[1]) <= 65535:
            raise problem(f"has {key}, which is not a port", "ports like 5432, 53/udp or 9100-9110")
        port = key if found[3] else f"{key}/tcp"
        if own := [each for each in CLUSTER_PORTS if covers(port, each)]:
            raise problem(f"has the cluster port {own[0]}", "other ports; `members` admits more addresses to this one")
        if port in ports:
            raise problem(f"has {port} twice", "one entry for each port")
        ports[port] = sources
    return ports


Networks = list[Annotated[str, Rules(_network)]]
_SOURCES = {"anyOf": [{"enum": [*GROUPS]}, {"type": "array", "items": {"type": "string"}, "minItems": 1}]}
_Ports = dict[Annotated[str, Rules(before=str)], Annotated[Any, Rules(_sources, schema=_SOURCES)]]


class FirewallModel(Model):
    """Firewall of a host."""

    admins: Networks = Field(description="addresses and networks that reach SSH and the APIs")
    members: Networks = Field(default=[], description="more addresses and networks that reach all ports")
    ports: Annotated[_Ports, Rules(_ports)] = Field(default={}, description="who reaches a port, besides the members")

    @model_validator(mode="after")
    def _admits_ssh(self) -> Self:
        if not (self.admins or "22/tcp" in self.ports):
            raise problem("admits nobody to SSH", "an address in `firewall.admins`, or `ports: {22: all}`")
        return self


Config, LEVELS = FirewallModel, ("stack", "cluster", "pool")
