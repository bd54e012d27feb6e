"""The fleet document as the user writes it."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import asdict
from typing import Annotated, Any, Literal, Self

from pydantic import Field, PlainSerializer, PlainValidator, model_validator
from pydantic_core import PydanticCustomError

from metalswarm.settings.artifact import Download, Sha256, Version, check_download
from metalswarm.settings.boot_model import BootModel, SystemModel
from metalswarm.settings.data_folder import USUAL_FOLDER
from metalswarm.settings.docker import DockerStack, StackName
from metalswarm.settings.features import ClusterFeatures, PoolFeatures, StackFeatures
from metalswarm.settings.fencing import Fence
from metalswarm.settings.fields import (
    Address,
    Cidr,
    Duration,
    Flag,
    Folder,
    Interface,
    KeySource,
    LabelKey,
    LabelValue,
    Line,
    Mac,
    Mtu,
    Name,
    Natural,
    Positive,
    Profile,
    Reason,
    Size,
    Url,
    size_of,
    word_of_switch,
)
from metalswarm.settings.hooks import HookModel, Hooks
from metalswarm.settings.host_settings import HostSettingsModel
from metalswarm.settings.inventory_model import Model
from metalswarm.settings.layout import Bond
from metalswarm.settings.requirements import Amount, DiskKind, DiskSpec, Expectations, NicSpec
from metalswarm.settings.rules import Rules, problem
from metalswarm.settings.spec import (
    Availability,
    BackupSpec,
    Deadlines,
    DockerSpec,
    EngineRule,
    FirmwareMode,
    Identity,
    LastingBoot,
    Limits,
    ManagerDriver,
    OnLeave,
    OnStuck,
    PowerRestore,
    PowerState,
    Purpose,
    ReadyFloors,
    SwarmSpec,
)
from metalswarm.settings.tuning import TuningModel
from metalswarm.settings.workloads_model import WorkloadsModel

__all__ = [
    "OVERRIDES",
    "ClusterModel",
    "ConsulModel",
    "DiskModel",
    "FleetModel",
    "HostIntent",
    "HostNetworkModel",
    "LinkModel",
    "ManagerModel",
    "NicModel",
    "PoolModel",
    "ReadyModel",
    "StorageModel",
    "VlanModel",
    "resolve_ready",
]


_KEYS = ("exactly", "at_least", "at_most")
_MOST = 1_000_000
_SPEED = r"(\d+(?:\.\d+)?) ?(Mb/s|Gb/s)"


def _release(value: str) -> str:
    if not re.fullmatch(r"[a-z][a-z0-9_]*-\d+(\.\d+)*", value):
        raise problem("is not a release", "id and version of os-release, like debian-12 or rocky-9.4")
    return value


def _number(value: Any) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise problem("has the wrong type", "a whole number")
    if not 0 <= value <= _MOST:
        raise problem("is out of range", f"0 to {_MOST}")
    return value


def _positive(value: Any) -> int:
    if _number(value) < 1:
        raise problem("is out of range", "at least 1")
    return int(value)


def _speed(value: Any) -> int:
    if isinstance(value, str) and (match := re.fullmatch(_SPEED, value)):
        value = int(float(match[1]) * (1000 if match[2] == "Gb/s" else 1))
    if isinstance(value, bool) or not isinstance(value, int) or not 0 < value <= _MOST * 10:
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
    """Required disks of one kind. Missing keys are not checked."""

    count: Count = Amount(at_least=1)
    kind: DiskKind | None = None
    size: SizeAmount | None = None
    model: Glob = Field(default="*", description="glob over the disk's model name")
    id: Annotated[Glob, Rules(_disk_id)] = Field(
        default="*", description="glob over the disk's names in /dev/disk/by-id"
    )

    def resolve(self) -> DiskSpec:
        return DiskSpec(self.count, self.kind, self.size, _some(self.model), _some(self.id))


class NicModel(Model):
    """Required network cards of one kind. Missing keys are not checked."""

    count: Count = Amount(at_least=1)
    speed: SpeedAmount | None = Field(default=None, description="link speed in Mb/s, or text like 25Gb/s")
    name: Glob = Field(default="*", description="glob over interface names")
    mac: Mac | None = None

    def resolve(self) -> NicSpec:
        return NicSpec(self.count, self.speed, _some(self.name), self.mac or "")


class StorageModel(Model):
    """Disks for the system and for Docker. `count` is 1, or 2 for a mirror; exactly so many disks must match."""

    system: DiskModel = DiskModel()
    docker: DiskModel | None = Field(default=None, description="default: Docker's data is on the system's disks")


class VlanModel(Model):
    id: Annotated[int, Rules(strict=True, ge=1, le=4094)]
    subnet: Cidr = Field(description="each host has the same host number here as in its inventory address")
    mtu: Mtu | None = Field(default=None, description="default: that of its cards")
    addresses: dict[Name, Address] = Field(default_factory=dict, description="of hosts with another host number")
    gateway: Address | None = Field(default=None, description="gets the default route instead of `boot.gateway`")


class LinkModel(Model):
    """A further card or bond."""

    nics: NicModel | None = Field(default=None, description="exactly `count` must match; default: the remaining cards")
    bond: Bond | None = None
    mtu: Mtu = 1500
    subnet: Cidr | None = Field(default=None, description="untagged network, with host numbers as in a VLAN")
    addresses: dict[Name, Address] = Field(default_factory=dict, description="of hosts with another host number")
    gateway: Address | None = Field(default=None, description="gets the default route instead of `boot.gateway`")
    vlans: dict[Interface, VlanModel] = Field(default_factory=dict, description="by the name of their interface")


class HostNetworkModel(Model):
    """Network cards, bond and VLANs. The inventory's address is untagged."""

    nics: NicModel | None = Field(default=None, description="exactly `count` must match; default: the card that booted")
    bond: Bond | None = None
    mtu: Mtu = 1500
    vlans: dict[Interface, VlanModel] = Field(default_factory=dict, description="by the name of their interface")
    links: dict[Interface, LinkModel] = Field(default_factory=dict, description="further cards and bonds, by name")
    routes: list[Cidr] = Field(
        default_factory=list, description="networks behind `boot.gateway`, if a VLAN or link has the default route"
    )

    @model_validator(mode="before")
    @classmethod
    def _is_one(cls, value: Any) -> Any:
        if isinstance(value, list):
            allowed = "a map for the cards with the inventory's address, with further cards and bonds under `links`"
            raise problem("is a list", allowed, shown=False)
        return value


def _bios_value(value: Any) -> Any:
    if not isinstance(value, str | int):
        raise problem("has the wrong type", "text, a whole number, true or false")
    return value


_BiosValue = Annotated[Any, Rules(_bios_value, schema={"type": ["string", "integer", "boolean"]})]


def _globs(value: Any) -> Any:
    return [value] if isinstance(value, str) else value


class ReadyModel(Model):
    os: list[Annotated[str, Rules(_release)]] = Field(default_factory=list)
    clock_skew: Duration = 5
    cpus: Some = Amount(at_least=1)
    memory: SizeAmount = Amount(at_least=512 * 1024 * 1024)
    kernel: Annotated[list[Glob], Rules(before=_globs)] = Field(
        default_factory=list, description="globs over the kernel release; one must match"
    )
    time_sync: Flag = Field(default=False, description="a time service must synchronise the clock")
    free_space: Size = Field(default=2**30, description="on each file system with data of Docker, Consul or Metalswarm")
    free_inodes: Natural = Field(default=10_000, description="on the same file systems")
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


# The names of `metalswarm.cluster.quorum.Rule`; a test compares the two.
OVERRIDES = ("address", "birth", "identity", "last", "needed", "networks", "quorum", "tolerance", "voters")


def _datacenter(value: str) -> str:
    if not re.fullmatch(r"[a-z0-9_-]{1,64}", value):
        raise problem("is not a datacenter name", "lower-case letters, digits, hyphens and underscores")
    return value


Labels = dict[LabelKey, LabelValue]


def _registry(value: str) -> str:
    # People copy it from `docker login`, or from Docker's own settings.
    name = re.sub(r"^https?://|/(v[12]/?)?$", "", value)
    if not re.fullmatch(r"[A-Za-z0-9.-]+(:\d+)?|\[[0-9a-fA-F:]+\](:\d+)?", name):
        raise problem("is not a registry", "its name as in images, like registry.example.net:5000 or docker.io")
    return "docker.io" if name in ("index.docker.io", "registry-1.docker.io", "hub.docker.com") else name


Registry = Annotated[str, Rules(_registry)]


class HostIntent(Model):
    """Settings of one host that differ from its pool."""

    generation: Natural = 0
    hold: Reason | None = None
    labels: Labels = Field(default_factory=dict)
    evict: Flag = False
    fence: Fence | None = None
    on_stuck: OnStuck | None = None
    power_restore: Annotated[PowerRestore, Rules(before=word_of_switch)] | None = None
    boot_device: LastingBoot | None = None
    boot_mode: FirmwareMode | None = None
    disk: DiskModel | None = Field(default=None, description="the disk for the system, instead of the pool's")
    hooks: Hooks = Field(default_factory=dict)


class ConsulModel(Model):
    datacenter: Annotated[str, Rules(_datacenter)] | None = None
    servers: list[Name] | None = None


class ManagerModel(Model):
    driver: ManagerDriver = ManagerDriver.NONE
    nodes: list[Name] | None = Field(
        default=None, description="hosts that manage; for Portainer one host, which holds its data"
    )
    key: KeySource = Field(
        default="default",
        description="profile of the licence key; optional for Portainer. StackEngine also takes the name of a "
        "secret of the Pulumi project, like shop:key",
    )
    password: Profile = Field(default="portainer", description="profile of the password of Portainer's user admin")
    registry: Line | None = Field(
        default=None, description="registry with Portainer's images, with a path; default: Docker Hub"
    )
    version: Version | None = None
    url: Url | None = None
    sha256: Sha256 | None = None
    sha256_url: Url | None = None

    @model_validator(mode="after")
    def _has_binary(self) -> Self:
        check_download(self)
        if self.driver.on_hosts and self.url is None:
            raise problem(f"driver {self.driver} needs its binary", "url and sha256")
        if self.driver is ManagerDriver.PORTAINER and self.url is not None:
            raise problem("driver portainer runs images, no binary from a url", "registry")
        if self.driver is ManagerDriver.PORTAINER and ":" in self.key:
            raise problem("driver portainer needs a profile as its key", "a name like default")
        return self


class ClusterModel(ClusterFeatures):
    id: Name | None = Field(default=None, description="a renamed cluster's first name; default: the cluster's name")
    managers: list[Name]
    consul: ConsulModel = ConsulModel()
    swarm: SwarmSpec = SwarmSpec()
    manager: ManagerModel = ManagerModel()
    identity: Identity = Identity()
    override: list[Annotated[str, Rules(schema={"enum": list(OVERRIDES)})]] = Field(
        default_factory=list, description="names of waived rules"
    )
    backup: BackupSpec = BackupSpec()
    stacks: dict[StackName, DockerStack] = Field(default_factory=dict, description="Docker stacks, by name")
    workloads: WorkloadsModel = WorkloadsModel()
    safe_updates: bool | None = Field(
        default=None, description="true gives services a delay, a rollback and start-first, unless their files differ"
    )


class PoolModel(PoolFeatures):
    purpose: Purpose | None = Field(default=None, description="default: swarm if cluster is set")
    cluster: Name | None = None
    hosts: list[Name]
    generation: Natural = 0
    power: Annotated[PowerState, Rules(before=word_of_switch)] = PowerState.ON
    labels: Labels = Field(default_factory=dict)
    max_unavailable: Positive | None = None
    reboot: LabelValue | None = Field(default=None, description="any text; a change reboots each host once")
    on_leave: Annotated[OnLeave, Rules(before=word_of_switch)] = OnLeave.KEEP
    on_destroy: Annotated[OnLeave, Rules(before=word_of_switch)] = OnLeave.KEEP
    engine: EngineRule = Field(default=EngineRule.MANAGED, description="keep: Metalswarm does not change Docker Engine")
    availability: Availability = Field(default=Availability.ACTIVE, description="availability of the swarm nodes")
    on_stuck: OnStuck = OnStuck.WAIT
    ready: ReadyModel | None = Field(default=None, description="requirements that replace those of the fleet")
    power_restore: Annotated[PowerRestore, Rules(before=word_of_switch)] | None = Field(
        default=None, description="state after a power failure; default: the BMC's setting is not changed"
    )
    boot_device: LastingBoot = Field(default=LastingBoot.DEFAULT, description="permanent boot device")
    boot_mode: FirmwareMode | None = Field(
        default=None, description="firmware mode for boots that Metalswarm requests; default: the firmware's own"
    )
    hooks: Hooks = Field(default_factory=dict, description="commands that run on the hosts of the pool")
    settings: HostSettingsModel = Field(
        default=HostSettingsModel(), description="settings that replace those of the fleet"
    )
    tuning: Name | None = Field(default=None, description="tuning profile")
    system: str | None = Field(default=None, description="system that `boot` installs, like debian-13")
    disk: DiskModel | None = Field(default=None, description="the disk for the system; default: the only one")
    wipe: Literal["system", "all"] | list[DiskModel] | None = Field(
        default=None, description="disks that each installation erases completely; default: only overwrites"
    )
    user_data: str | None = Field(default=None, description="file with cloud-config for the first boot")
    storage: StorageModel | None = Field(default=None, description="mirrors and a disk for Docker; replaces `disk`")
    network: HostNetworkModel | None = Field(default=None, description="default: the card that booted")
    upgrade: LabelValue | None = Field(default=None, description="any text; a change upgrades each host's packages")
    bios: dict[Line, _BiosValue] = Field(default_factory=dict, description="BIOS settings by the vendor's names")


def _inventory_file(value: Any) -> str | Mapping[str, Any]:
    # A program gives its hosts as the content of a file.
    if not isinstance(value, str | Mapping):
        raise problem("has the wrong type", "the path of an inventory file")
    return value


InventoryFile = Annotated[str | Mapping[str, Any], PlainValidator(_inventory_file), Rules(schema={"type": "string"})]


class FleetModel(StackFeatures):
    """The wanted state of a stack: the value of `metalswarm:fleet`, and the format of included files."""

    inventory: list[InventoryFile] = Field(
        default=[], description="inventory files, relative to the project's directory"
    )
    include: str | list[str] = Field(
        default=[], description="files to merge, relative to the project's directory; this document has priority"
    )
    folder: Folder = Field(
        default=USUAL_FOLDER,
        description="directory for backups, host records and what a killed update has left, relative to the project's "
        "directory; `~/` is your home directory",
    )
    seed_number: Annotated[int, Field(strict=True, ge=1, le=100)] = Field(
        default=1, description="an increase derives all keys and certificates from the secret `seed-<number>`"
    )
    limits: Limits = Limits()
    deadlines: Deadlines = Deadlines()
    ready: ReadyModel = ReadyModel()
    docker: DockerSpec = DockerSpec()
    consul: Download | None = None
    boot: BootModel | list[BootModel] | None = Field(
        default=None, description="installs systems; a list for several networks; default: your own boot server does"
    )
    systems: dict[str, SystemModel] = Field(default_factory=dict, description="more systems for `boot`")
    hooks: dict[Name, HookModel] = Field(default_factory=dict, description="commands that run on every host")
    tuning: dict[Name, TuningModel] = Field(default_factory=dict, description="tuning profiles for pools")
    settings: HostSettingsModel = Field(default=HostSettingsModel(), description="what is set on every host")
    registries: dict[Registry, Profile] = Field(
        default_factory=dict, description="profile of the login of each private registry, by its address"
    )
    hosts: dict[Name, HostIntent] = Field(default_factory=dict)
    clusters: dict[Name, ClusterModel] = Field(default_factory=dict)
    pools: dict[Name, PoolModel] = Field(default_factory=dict)
