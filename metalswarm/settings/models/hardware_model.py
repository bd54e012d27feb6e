"""Disks, network cards and requirements of hosts, as the user writes them."""

import re
from collections.abc import Callable, Mapping
from dataclasses import asdict
from typing import Annotated, Any

from pydantic import Field, PlainSerializer, PlainValidator, model_validator
from pydantic_core import PydanticCustomError

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.models.routing_model import Ipv4Router, Ipv6Model, PlainAddress, RouteModel
from metalswarm.settings.sections.layout import Bond
from metalswarm.settings.sections.requirements import Amount, DiskKind, DiskSpec, Expectations, NicSpec
from metalswarm.settings.spec import ReadyFloors
from metalswarm.settings.values.fields import (
    MOST,
    Address,
    Cidr,
    Duration,
    Flag,
    Interface,
    Mac,
    Mtu,
    Name,
    Natural,
    Size,
    size_of,
)
from metalswarm.settings.values.rules import Rules, matching, problem

_KEYS = ("exactly", "at_least", "at_most")
_SPEED = r"(\d+(?:\.\d+)?) ?(Mb/s|Gb/s)"


_OS_VERSION = matching(
    r"[a-z][a-z0-9_]*-\d+(\.\d+)*", "is not a release", "id and version of os-release, like debian-12 or rocky-9.4"
)


def _number(value: Any) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise problem("has the wrong type", "a whole number")
    if not 0 <= value <= MOST:
        raise problem("is out of range", f"0 to {MOST}")
    return value


def _positive(value: Any) -> int:
    if _number(value) < 1:
        raise problem("is out of range", "at least 1")
    return int(value)


def _speed(value: Any) -> int:
    if isinstance(value, str) and (match := re.fullmatch(_SPEED, value)):
        value = int(float(match[1]) * (1000 if match[2] == "Gb/s" else 1))
    if isinstance(value, bool) or not isinstance(value, int) or not 0 < value <= MOST * 10:
        raise problem("is not a link speed", "Mb/s, or text like 1Gb/s, 25Gb/s")
    return value


def _amount(read: Callable[[Any], int]) -> Callable[[Any], Amount]:
    """Create a validator for an amount: a plain number is a minimum, a map can hold a range or an exact value."""

    def validate(value: Any) -> Amount:
        if isinstance(value, Amount):
            return value
        if not isinstance(value, dict):
            return Amount(at_least=read(value))
        allowed = "exactly, or at_least and at_most"
        if not value or set(value) - set(_KEYS) or ("exactly" in value and len(value) > 1):
            raise problem("is not an amount", allowed)
        try:
            amount = Amount(**{key: read(part) for key, part in value.items()})
        except PydanticCustomError as error:
            context = error.context or {}
            raise problem(f"contains a value that {context.get('what')}", str(context.get("allowed"))) from None
        if amount.at_least is not None and amount.at_most is not None and amount.at_least > amount.at_most:
            raise problem("has at_least above at_most", "at_least not above at_most")
        return amount

    return validate


def _plain(amount: Amount) -> dict[str, int]:
    return {key: value for key, value in asdict(amount).items() if value is not None}


_PLAIN = PlainSerializer(_plain)


def _schema(*plain: Mapping[str, Any]) -> Rules:
    parts = {key: {"anyOf": [*plain]} for key in _KEYS}
    exact = {"type": "object", "properties": parts, "additionalProperties": False, "minProperties": 1}
    return Rules(schema={"anyOf": [*plain, exact]})


_WHOLE = {"type": "integer", "minimum": 0}
Count = Annotated[Amount, PlainValidator(_amount(_number)), _PLAIN, _schema(_WHOLE)]
Some = Annotated[Amount, PlainValidator(_amount(_positive)), _PLAIN, _schema({"type": "integer", "minimum": 1})]
SizeAmount = Annotated[Amount, PlainValidator(_amount(size_of)), _PLAIN, _schema(_WHOLE, {"type": "string"})]
SpeedAmount = Annotated[
    Amount, PlainValidator(_amount(_speed)), _PLAIN, _schema(_WHOLE, {"type": "string", "pattern": f"^{_SPEED}$"})
]


def _ready_model_glob(value: str) -> str:
    if not value or not value.isprintable() or "|" in value:
        raise problem("is not a glob", "one line of text, with * for any characters")
    return value


Glob = Annotated[str, Rules(_ready_model_glob)]


def _disk_id(value: str) -> str:
    name = value.removeprefix("/dev/disk/by-id/")
    if "/" in name:
        raise problem("is no name in /dev/disk/by-id", "one that `ls /dev/disk/by-id` shows, like wwn-0x5000c500*")
    return name


class DiskModel(Model):
    """Required disks of one kind. Missing keys are not checked.

    :ivar count: number of such disks.
    :ivar kind: type of the disks.
    :ivar size: size of each disk.
    :ivar model: glob over the disk's model name.
    :ivar id: glob over the disk's names in /dev/disk/by-id.
    """

    count: Count = Amount(at_least=1)
    kind: DiskKind | None = None
    size: SizeAmount | None = None
    model: Glob = "*"
    id: Annotated[Glob, Rules(_disk_id)] = "*"

    def resolve(self) -> DiskSpec:
        return DiskSpec(self.count, self.kind, self.size, _some(self.model), _some(self.id))


class NicModel(Model):
    """Required network cards of one kind. Missing keys are not checked.

    :ivar count: number of such cards.
    :ivar speed: link speed in Mb/s, or text like 25Gb/s.
    :ivar name: glob over interface names.
    :ivar mac: MAC address.
    """

    count: Count = Amount(at_least=1)
    speed: SpeedAmount | None = None
    name: Glob = "*"
    mac: Mac | None = None

    def resolve(self) -> NicSpec:
        return NicSpec(self.count, self.speed, _some(self.name), self.mac or "")


class StorageModel(Model):
    """Disks for the system and for Docker. `count` is 1, or 2 for a mirror; exactly so many disks must match.

    :ivar system: disks for the system; default: the only other disk.
    :ivar docker: disks for Docker's data; default: the system's disks.
    """

    system: DiskModel = DiskModel()
    docker: DiskModel | None = None


VlanId = Annotated[int, Rules(strict=True, ge=1, le=4094)]


class VlanModel(Model):
    """A tagged network.

    :ivar id: VLAN id.
    :ivar subnet: its network. Each host has the same host number here as in its inventory address.
    :ivar mtu: MTU; default: the MTU of its cards.
    :ivar addresses: addresses by host name, for hosts with another host number.
    :ivar gateway: router that gets the default route instead of `boot.gateway`.
    :ivar static_routes: routes through this interface.
    :ivar on_link: its gateway and routers may be outside its subnet.
    :ivar ipv6: its IPv6 addresses and gateway.
    """

    id: VlanId
    subnet: Cidr
    mtu: Mtu | None = None
    addresses: dict[Name, Address] = Field(default_factory=dict)
    gateway: Address | None = None
    static_routes: list[RouteModel] = Field(default_factory=list)
    on_link: Flag = False
    ipv6: Ipv6Model | None = None


class LinkModel(Model):
    """A further card or bond.

    :ivar nics: its cards; exactly `count` must match; default: the remaining cards.
    :ivar bond: bonding mode; the interface has the name of the link.
    :ivar mtu: MTU of the cards and the bond.
    :ivar subnet: untagged network, with host numbers as in a VLAN.
    :ivar addresses: addresses by host name, for hosts with another host number.
    :ivar gateway: router that gets the default route instead of `boot.gateway`.
    :ivar static_routes: routes through this interface.
    :ivar on_link: its gateway and routers may be outside its subnet.
    :ivar ipv6: its IPv6 addresses and gateway.
    :ivar vlans: tagged networks, by interface name.
    """

    nics: NicModel | None = None
    bond: Bond | None = None
    mtu: Mtu = 1500
    subnet: Cidr | None = None
    addresses: dict[Name, Address] = Field(default_factory=dict)
    gateway: Address | None = None
    static_routes: list[RouteModel] = Field(default_factory=list)
    on_link: Flag = False
    ipv6: Ipv6Model | None = None
    vlans: dict[Interface, VlanModel] = Field(default_factory=dict)


class HostNetworkModel(Model):
    """Network cards, bond, VLANs and routes.

    :ivar nics: network cards; exactly `count` must match; default: the card that booted, or two cards with `bond`.
    :ivar bond: bonding mode; the interface is named `bond0`.
    :ivar mtu: MTU of the cards and the bond.
    :ivar vlans: tagged networks, by interface name.
    :ivar links: further cards and bonds, by name.
    :ivar routes: networks behind `boot.gateway`, if a VLAN or link has the default route.
    :ivar vlan: VLAN id of the inventory's address; its interface is named `lan`; default: untagged.
    :ivar prefix: prefix length of the inventory's address; default: the prefix of `boot.subnet`, or else DHCP.
    :ivar gateway: replaces `boot.gateway` in the installed system.
    :ivar gateways: gateways by host name, for hosts with another one.
    :ivar dns: replaces `boot.dns` in the installed system.
    :ivar static_routes: routes through the interface with the inventory's address.
    :ivar on_link: its gateway and routers may be outside its subnet.
    :ivar ipv6: its IPv6 addresses and gateway.
    """

    nics: NicModel | None = None
    bond: Bond | None = None
    mtu: Mtu = 1500
    vlans: dict[Interface, VlanModel] = Field(default_factory=dict)
    links: dict[Interface, LinkModel] = Field(default_factory=dict)
    routes: list[Cidr] = Field(default_factory=list)
    vlan: VlanId | None = None
    prefix: Annotated[int, Rules(strict=True, ge=8, le=32)] | None = None
    gateway: Ipv4Router | None = None
    gateways: dict[Name, Ipv4Router] = Field(default_factory=dict)
    dns: list[PlainAddress] = Field(default_factory=list)
    static_routes: list[RouteModel] = Field(default_factory=list)
    on_link: Flag = False
    ipv6: Ipv6Model | None = None

    @model_validator(mode="before")
    @classmethod
    def _is_one(cls, value: Any) -> Any:
        if isinstance(value, list):
            allowed = "a map for the cards with the inventory's address, with further cards and bonds under `links`"
            raise problem("is a list", allowed, shown=False)
        routes = value.get("routes") if isinstance(value, dict) else None
        if isinstance(routes, list) and any(isinstance(route, dict) for route in routes):
            raise problem("has a map in `routes`", "`static_routes` for entries with `to` and `via`", shown=False)
        return value


def _globs(value: Any) -> Any:
    return [value] if isinstance(value, str) else value


class ReadyModel(Model):
    """Requirements that a host must meet. They are checked, and configure nothing.

    :ivar os: allowed releases, as `ID-VERSION_ID` from os-release, like `debian-12`; default: any supported one.
    :ivar clock_skew: largest offset from the workstation's clock, in seconds.
    :ivar cpus: number of CPUs.
    :ivar memory: size of the memory.
    :ivar kernel: globs over the kernel release; one must match.
    :ivar time_sync: a time service must synchronise the clock.
    :ivar free_space: free bytes on each file system with data of Docker, Consul or Metalswarm.
    :ivar free_inodes: free inodes on each of these file systems.
    :ivar disks: required disks.
    :ivar nics: required network cards.
    """

    os: list[Annotated[str, _OS_VERSION]] = Field(default_factory=list)
    clock_skew: Duration = 5
    cpus: Some = Amount(at_least=1)
    memory: SizeAmount = Amount(at_least=512 * 1024 * 1024)
    kernel: Annotated[list[Glob], Rules(before=_globs)] = Field(default_factory=list)
    time_sync: Flag = False
    free_space: Size = 2**30
    free_inodes: Natural = 10_000
    disks: list[DiskModel] = Field(default_factory=list)
    nics: list[NicModel] = Field(default_factory=list)


def resolve_ready(fleet: ReadyModel, pool: ReadyModel | None = None) -> ReadyFloors:
    """Return the requirements of a host. Keys of the pool replace those of the fleet."""
    given = {key: getattr(pool, key) for key in pool.model_fields_set} if pool else {}
    ready = fleet.model_copy(update=given)
    plain = {name: _plain_floor(getattr(ready, name)) for name in ("cpus", "memory")}
    defaults = ReadyFloors()
    return ReadyFloors(
        os=tuple(ready.os),
        clock_skew=ready.clock_skew,
        cpus=defaults.cpus if plain["cpus"] is None else plain["cpus"],
        memory=defaults.memory if plain["memory"] is None else plain["memory"],
        expect=Expectations(
            cpus=ready.cpus if plain["cpus"] is None else None,
            memory=ready.memory if plain["memory"] is None else None,
            kernel=tuple(ready.kernel),
            time_sync=ready.time_sync,
            disks=tuple(disk.resolve() for disk in ready.disks),
            nics=tuple(one.resolve() for one in ready.nics),
            free_space=ready.free_space,
            free_inodes=ready.free_inodes,
        ),
    )


def _plain_floor(amount: Amount) -> int | None:
    """Return the minimum if the amount has nothing else."""
    return amount.at_least if amount.at_most is None and amount.exactly is None else None


def _some(glob: str) -> str:
    return "" if glob == "*" else glob
