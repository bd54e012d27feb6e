"""The fleet document as the user writes it."""

import re
from collections.abc import Mapping
from typing import Annotated, Any, Literal, Self

from pydantic import Field, PlainValidator, model_validator

from metalswarm.settings.data_folder import USUAL_FOLDER
from metalswarm.settings.models.backup_model import BackupModel
from metalswarm.settings.models.boot_model import BootModel, SystemModel
from metalswarm.settings.models.features import ClusterFeatures, PoolFeatures, StackFeatures
from metalswarm.settings.models.hardware_model import (
    DiskModel,
    HostNetworkModel,
    ReadyModel,
    StorageModel,
)
from metalswarm.settings.models.hooks import HookModel, Hooks
from metalswarm.settings.models.host_settings import HostSettingsModel
from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.models.tuning import TuningModel
from metalswarm.settings.models.workloads_model import WorkloadsModel
from metalswarm.settings.sections.artifact import Download, Sha256, Version, check_download
from metalswarm.settings.sections.docker import DockerSpec, DockerStack, StackName
from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.sections.https import HttpsSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.sections.private_network import PrivateNetworkSetting
from metalswarm.settings.sections.renamed import Renamed
from metalswarm.settings.sections.swarm import Identity, SwarmSpec
from metalswarm.settings.spec import (
    Availability,
    EngineRule,
    FirmwareMode,
    LastingBoot,
    ManagerDriver,
    OnLeave,
    OnStuck,
    PowerRestore,
    PowerState,
    Purpose,
)
from metalswarm.settings.values.fields import (
    Flag,
    Folder,
    KeySource,
    LabelKey,
    Line,
    Name,
    Natural,
    Positive,
    Profile,
    Reason,
    Url,
    word_of_switch,
)
from metalswarm.settings.values.rules import Rules, matching, problem


def _bios_value(value: Any) -> Any:
    if not isinstance(value, str | int):
        raise problem("has the wrong type", "text, a whole number, true or false")
    return value


_BiosValue = Annotated[Any, Rules(_bios_value, schema={"type": ["string", "integer", "boolean"]})]


# The names of `metalswarm.cluster.quorum.Rule`; a test compares the two.
OVERRIDES = ("address", "birth", "identity", "last", "needed", "networks", "quorum", "tolerance", "voters")


_DATACENTER = matching(
    r"[a-z0-9_-]{1,64}", "is not a datacenter name", "lower-case letters, digits, hyphens and underscores"
)


Labels = dict[LabelKey, Line]


def _registry(value: str) -> str:
    # People copy it from `docker login`, or from Docker's own settings.
    name = re.sub(r"^https?://|/(v[12]/?)?$", "", value)
    if not re.fullmatch(r"[A-Za-z0-9.-]+(:\d+)?|\[[0-9a-fA-F:]+\](:\d+)?", name):
        raise problem("is not a registry", "its name as in images, like registry.example.net:5000 or docker.io")
    return "docker.io" if name in ("index.docker.io", "registry-1.docker.io", "hub.docker.com") else name


Registry = Annotated[str, Rules(_registry)]


class HostIntent(Model):
    """Settings of one host that differ from its pool.

    :ivar generation: increase it to erase and reinstall the host. The higher of this and the pool's number counts.
    :ivar hold: reason to leave this host unchanged in every update, unless it has `evict`.
    :ivar labels: Swarm node labels, added to the pool's.
    :ivar evict: with `hold`: remove the host from its cluster now.
    :ivar fence: with `evict`: `bmc` cuts the host's power, and `confirmed` says that you have done so.
    :ivar on_stuck: as in a pool, but effective at once.
    :ivar power_restore: as in a pool.
    :ivar boot_device: as in a pool.
    :ivar boot_mode: as in a pool.
    :ivar disk: the disk for the system, instead of the pool's.
    :ivar hooks: commands that run on this host.
    """

    generation: Natural = 0
    hold: Reason | None = None
    labels: Labels = Field(default_factory=dict)
    evict: Flag = False
    fence: Fence | None = None
    on_stuck: OnStuck | None = None
    power_restore: Annotated[PowerRestore, Rules(before=word_of_switch)] | None = None
    boot_device: LastingBoot | None = None
    boot_mode: FirmwareMode | None = None
    disk: DiskModel | None = None
    hooks: Hooks = Field(default_factory=dict)


class ConsulModel(Model):
    """The Consul datacenter of a cluster.

    :ivar datacenter: its name, which is fixed at creation; default: the cluster's name.
    :ivar servers: Consul servers: 1, 3, 5 or 7 hosts; default: `managers`.
    """

    datacenter: Annotated[str, _DATACENTER] | None = None
    servers: list[Name] | None = None


class ManagerModel(Model):
    """A container manager: a web console for the cluster.

    :ivar driver: the product.
    :ivar nodes: Portainer's one host, or StackEngine's 1, 3, 5 or 7 managing hosts; default: the first of `managers`,
        or all of them.
    :ivar key: profile of the licence key, which Portainer needs only for its Business Edition. StackEngine also takes a
        secret of the Pulumi project, like `shop:key`.
    :ivar password: profile of the password for Portainer's user `admin`, which needs at least 12 characters.
    :ivar registry: registry with `portainer/agent` and `portainer/portainer-ce` or `portainer-ee`, like
        `registry.example.net/mirror`; default: Docker Hub.
    :ivar version: Portainer's image tag. For StackEngine, it is only displayed.
    :ivar url: URL of StackEngine's binary, or of an archive with it.
    :ivar sha256: digest of that file.
    :ivar sha256_url: in a lab: URL of the digest, with a private address.
    """

    driver: ManagerDriver = ManagerDriver.NONE
    nodes: list[Name] | None = None
    key: KeySource = "default"
    password: Profile = Field(default="portainer")
    registry: Line | None = None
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
    """A Docker Swarm with its Consul datacenter.

    :ivar id: a renamed cluster's first name; default: the cluster's name.
    :ivar managers: Swarm managers: 1, 3, 5 or 7 hosts.
    :ivar consul: its Consul datacenter.
    :ivar swarm: its networks and ports.
    :ivar manager: an optional container manager, which is a web console.
    :ivar identity: numbers that rotate its keys and certificates.
    :ivar override: rules for refused changes that are waived.
    :ivar backup: backups of the cluster's state and of its volumes.
    :ivar stacks: Docker stacks, by name.
    :ivar workloads: services without a Compose file; prefer `stacks`.
    :ivar safe_updates: keep a service's old version serving until the new one works. false leaves Swarm's own
        update settings.
    :ivar https: a proxy with automatic certificates, for services with the label `metalswarm.domain`.
    :ivar private_network: `true` or a map: send the cluster's traffic through WireGuard. Fixed at creation;
        default: on if a host of a new cluster has a public address.
    """

    id: Name | None = None
    managers: list[Name]
    consul: ConsulModel = ConsulModel()
    swarm: SwarmSpec = SwarmSpec()
    manager: ManagerModel = ManagerModel()
    identity: Identity = Identity()
    override: list[Annotated[str, Rules(schema={"enum": list(OVERRIDES)})]] = Field(default_factory=list)
    backup: BackupModel = BackupModel()
    stacks: dict[StackName, DockerStack] = Field(default_factory=dict)
    workloads: WorkloadsModel = WorkloadsModel()
    safe_updates: bool = True
    https: HttpsSpec | None = None
    private_network: PrivateNetworkSetting = None

    @model_validator(mode="before")
    @classmethod
    def _null_is_the_default(cls, value: Any) -> Any:
        """`false` becomes None too, so only the key's presence tells the two apart."""
        if isinstance(value, dict) and value.get("private_network", False) is None:
            return {key: inner for key, inner in value.items() if key != "private_network"}
        return value


class PoolModel(PoolFeatures):
    """Hosts with the same purpose and configuration.

    :ivar purpose: `free` is a spare, `ready` has a checked system, `docker` adds Docker Engine, and `swarm` a cluster;
        default: `swarm` if `cluster` is set.
    :ivar cluster: cluster that the hosts join.
    :ivar hosts: names from the inventory.
    :ivar generation: increase it to erase and reinstall the hosts. 0 keeps their existing systems.
    :ivar power: `off` needs `purpose: free`.
    :ivar labels: Swarm node labels.
    :ivar max_unavailable: hosts that may be out of service at once; default: `limits.max_unavailable`.
    :ivar reboot: any text; a change reboots each host once.
    :ivar on_leave: what happens to a host that leaves the pool. Set it in an earlier update. With `power: off`,
        `reinstall` applies only when a host leaves the Pulumi stack.
    :ivar on_destroy: what `pulumi destroy` does to the hosts. Set it in an earlier update.
    :ivar engine: `keep` leaves an existing Docker Engine unchanged, and needs generation 0.
    :ivar availability: availability of the swarm nodes.
    :ivar on_stuck: after `deadlines.drain`, `wait` fails and leaves the node drained, `stop` fails and makes it
        available again, and `force` continues. Set it in an earlier update.
    :ivar ready: requirements, which override the top-level ones key by key.
    :ivar power_restore: state after a power failure; default: the BMC's setting is not changed.
    :ivar boot_device: persistent boot device. With `pxe`, your boot server must tell installed hosts to boot from disk.
    :ivar boot_mode: firmware mode for boots that Metalswarm requests. Set `uefi` for disks over 2 TB, and for new UEFI
        servers with IPMI; default: the mode of the running system, or else of the last request.
    :ivar hooks: commands that run on the hosts of the pool.
    :ivar settings: settings, which override the top-level ones key by key.
    :ivar tuning: name of a tuning profile.
    :ivar system: system that `boot` installs, like `debian-13`. A change takes effect with the next `generation`.
    :ivar disk: the disk for the system; exactly one must match; default: the only disk.
    :ivar wipe: disks that each installation erases completely; default: the image only overwrites a part of its disk.
    :ivar user_data: cloud-config file for the first boot, without secrets. Its key `network` replaces the network
        configuration (version 2), and may use `{address}` and `{mac}`.
    :ivar storage: mirrors and a disk for Docker; replaces `disk`.
    :ivar network: bonds, MTU and VLANs; default: only the card that booted, or over SSH the present network.
    :ivar upgrade: any text; a change upgrades each host's packages.
    :ivar bios: BIOS settings by the vendor's names; needs Redfish.
    """

    purpose: Purpose | None = None
    cluster: Name | None = None
    hosts: list[Name]
    generation: Natural = 0
    power: Annotated[PowerState, Rules(before=word_of_switch)] = PowerState.ON
    labels: Labels = Field(default_factory=dict)
    max_unavailable: Positive | None = None
    reboot: Line | None = None
    on_leave: Annotated[OnLeave, Rules(before=word_of_switch)] = OnLeave.KEEP
    on_destroy: Annotated[OnLeave, Rules(before=word_of_switch)] = OnLeave.KEEP
    engine: EngineRule = EngineRule.MANAGED
    availability: Availability = Availability.ACTIVE
    on_stuck: OnStuck = OnStuck.WAIT
    ready: ReadyModel | None = None
    power_restore: Annotated[PowerRestore, Rules(before=word_of_switch)] | None = None
    boot_device: LastingBoot = LastingBoot.DEFAULT
    boot_mode: FirmwareMode | None = None
    hooks: Hooks = Field(default_factory=dict)
    settings: HostSettingsModel = HostSettingsModel()
    tuning: Name | None = None
    system: str | None = None
    disk: DiskModel | None = None
    wipe: Literal["system", "all"] | list[DiskModel] | None = None
    user_data: str | None = None
    storage: StorageModel | None = None
    network: HostNetworkModel | None = None
    upgrade: Line | None = None
    bios: dict[Line, _BiosValue] = Field(default_factory=dict)

    def chassis_of(self, host: HostIntent) -> dict[str, Any]:
        """Return the settings of a host that need a BMC. Its own replace those of the pool."""
        return {key: getattr(host, key) or getattr(self, key) for key in ("power_restore", "boot_device", "boot_mode")}


def _inventory_file(value: Any) -> str | Mapping[str, Any]:
    # A program gives its hosts as the content of a file.
    if not isinstance(value, str | Mapping):
        raise problem("has the wrong type", "the path of an inventory file")
    return value


InventoryFile = Annotated[str | Mapping[str, Any], PlainValidator(_inventory_file), Rules(schema={"type": "string"})]


class FleetModel(StackFeatures):
    """The wanted state of a stack: the value of `metalswarm:fleet`, and the format of included files.

    :ivar inventory: inventory files; each host appears in one of them.
    :ivar include: files of the same format, which this one overrides. Maps are merged, and lists replaced.
    :ivar folder: the data directory, for backups, host records and the journal of a killed update.
    :ivar renamed: the names of the stack after `pulumi stack rename`.
    :ivar seed_number: an increase derives all keys and certificates from the secret `seed-<number>`.
    :ivar limits: limits of an update, and one-time consents to the loss of data.
    :ivar deadlines: timeouts.
    :ivar ready: requirements for every host.
    :ivar docker: Docker Engine.
    :ivar consul: the Consul release that hosts download; default: the built-in release.
    :ivar boot: the boot service, which installs operating systems, or a list with one for each network; default: your
        own boot server installs them.
    :ivar systems: more systems for `boot`.
    :ivar hooks: commands that run on every host.
    :ivar tuning: tuning profiles for pools.
    :ivar settings: settings of every host.
    :ivar registries: profile of the credentials for each private registry, by its address.
    :ivar hosts: values for single hosts, by host name.
    :ivar clusters: the clusters, by name.
    :ivar pools: the pools, by name.
    """

    inventory: list[InventoryFile] = Field(default=[])
    include: str | list[str] = Field(default=[])
    folder: Folder = USUAL_FOLDER
    renamed: Renamed | None = None
    seed_number: Annotated[int, Field(strict=True, ge=1, le=100)] = 1
    limits: Limits = Limits()
    deadlines: Deadlines = Deadlines()
    ready: ReadyModel = ReadyModel()
    docker: DockerSpec = DockerSpec()
    consul: Download | None = None
    boot: BootModel | list[BootModel] | None = None
    systems: dict[str, SystemModel] = Field(default_factory=dict)
    hooks: dict[Name, HookModel] = Field(default_factory=dict)
    tuning: dict[Name, TuningModel] = Field(default_factory=dict)
    settings: HostSettingsModel = HostSettingsModel()
    registries: dict[Registry, Profile] = Field(default_factory=dict)
    hosts: dict[Name, HostIntent] = Field(default_factory=dict)
    clusters: dict[Name, ClusterModel] = Field(default_factory=dict)
    pools: dict[Name, PoolModel] = Field(default_factory=dict)
