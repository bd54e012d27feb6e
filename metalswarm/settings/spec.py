"""The resolved settings: the complete wanted state as frozen, checked values."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import Path
from typing import Any

from metalswarm.settings.access import Access, BmcAddress
from metalswarm.settings.codec import LOCAL
from metalswarm.settings.data_folder import USUAL_FOLDER, DataFolder
from metalswarm.settings.sections.artifact import Artifact
from metalswarm.settings.sections.docker import DockerSpec, DockerStackSpec
from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.sections.https import HttpsSpec
from metalswarm.settings.sections.installation import BootMethod, BootSpec, InstallSpec, System
from metalswarm.settings.sections.layout import NetworkSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.sections.private_network import PrivateNetwork
from metalswarm.settings.sections.renamed import Renamed
from metalswarm.settings.sections.requirements import Expectations
from metalswarm.settings.sections.swarm import BackupSpec, Identity, SwarmSpec


class Purpose(StrEnum):
    """The purpose of a pool's hosts. SWARM includes DOCKER, and DOCKER includes READY; FREE hosts run nothing."""

    FREE = "free"
    READY = "ready"
    DOCKER = "docker"
    SWARM = "swarm"

    @property
    def has_docker(self) -> bool:
        return self in (Purpose.DOCKER, Purpose.SWARM)


class PowerState(StrEnum):
    ON = "on"
    OFF = "off"


class PowerRestore(StrEnum):
    """The state of a host after a power failure: off, the previous state, or on."""

    OFF = "off"
    PREVIOUS = "previous"
    ON = "on"


class LastingBoot(StrEnum):
    """The permanent boot device; DEFAULT is the order set in the firmware."""

    DEFAULT = "default"
    DISK = "disk"
    PXE = "pxe"


class FirmwareMode(StrEnum):
    """The firmware interface for a boot that is requested through the BMC."""

    UEFI = "uefi"
    LEGACY = "legacy"

    @property
    def efi(self) -> bool:
        """True for UEFI, as BMC protocols encode the mode."""
        return self is FirmwareMode.UEFI


class OnLeave(StrEnum):
    """The action for a host that leaves its cluster, and for all hosts at destroy."""

    KEEP = "keep"
    OFF = "off"
    REINSTALL = "reinstall"


class EngineRule(StrEnum):
    """The management of Docker Engine: by Metalswarm, or kept as configured."""

    MANAGED = "managed"
    KEEP = "keep"


class Availability(StrEnum):
    """The availability of a swarm node."""

    ACTIVE = "active"
    PAUSE = "pause"
    DRAIN = "drain"


class OnStuck(StrEnum):
    """The action when a removed node still runs tasks after the deadline `drain`."""

    WAIT = "wait"
    FORCE = "force"
    STOP = "stop"


class ManagerDriver(StrEnum):
    NONE = "none"
    STACKENGINE = "stackengine"
    PORTAINER = "portainer"

    @property
    def on_hosts(self) -> bool:
        """True if each host gets a node of its own, outside of Docker."""
        return self is ManagerDriver.STACKENGINE


@dataclass(frozen=True)
class ReadyFloors:
    """Requirements for the ready state.

    :ivar os: allowed releases as `id-version` of os-release ("debian-12"); empty allows any supported one.
    :ivar clock_skew: largest difference in seconds to this workstation's clock.
    :ivar cpus: minimum.
    :ivar memory: minimum of bytes that the kernel reports.
    :ivar expect: further requirements.
    """

    os: tuple[str, ...] = ()
    clock_skew: float = 5
    cpus: int = 1
    memory: int = 512 * 1024 * 1024
    expect: Expectations = field(default=Expectations())


@dataclass(frozen=True)
class ConsulSpec:
    datacenter: str


@dataclass(frozen=True)
class PortainerSpec:
    """Portainer, which runs as a Docker stack.

    :ivar host: runs the server and holds its data.
    :ivar version: tag of the images.
    :ivar password: profile name of the password of the user `admin`; never the password.
    :ivar registry: address of the registry that has the images, with a path; empty for Docker Hub.
    """

    host: str
    version: str
    password: str
    registry: str = ""


@dataclass(frozen=True)
class ContainerManagerSpec:
    """The container manager of one cluster.

    :ivar key: profile name of the vendor's key, never the key; empty for Portainer without a licence.
    :ivar artifact: only for drivers with a node on each host.
    :ivar portainer: only for driver `portainer`.
    """

    driver: ManagerDriver = ManagerDriver.NONE
    key: str = "default"
    artifact: Artifact | None = None
    portainer: PortainerSpec | None = None


class Moment(StrEnum):
    """The moment at which a hook runs."""

    READY = "after ready"
    JOIN = "after join"
    LEAVE = "before leave"


@dataclass(frozen=True)
class HookSpec:
    """A hook of one host. Each command is a POSIX shell script that runs as root with `-e`.

    :ivar run: main command.
    :ivar update: runs instead of `run` on a host that has run an earlier version of the hook; empty for `run`.
    :ivar delete: runs when the hook or the host goes; empty for none.
    :ivar stdin: profile name of the secret on standard input; never the secret.
    :ivar deadline: seconds after which a command is stopped and has failed.
    :ivar drain: drain a swarm node first, and change hosts in batches.
    :ivar here: run on this workstation instead of the host.
    """

    moment: Moment
    run: str
    update: str = ""
    delete: str = ""
    stdin: str = ""
    deadline: float = 600
    drain: bool = False
    here: bool = False

    @property
    def last(self) -> str:
        """The command that runs when the hook or its host goes; empty for none."""
        return self.run if self.moment is Moment.LEAVE else self.delete


@dataclass(frozen=True)
class ClusterSpec:
    """One cluster. Host names have the order of the settings; workers are sorted.

    :ivar id: names its resources, secrets and records. A renamed cluster keeps it.
    :ivar managers: swarm managers.
    :ivar workers: all other hosts in the cluster's pools.
    :ivar consul_servers: all other hosts run Consul clients.
    :ivar container_managers: hosts whose node of the container manager is a controller; empty without such nodes.
    :ivar override: names of waived rules, sorted.
    :ivar workloads: what `WorkloadsModel` reads, without defaults.
    :ivar stacks: by name.
    :ivar lacks_private_network: it would get one by default, but already runs without. This is no setting.
    """

    id: str
    name: str
    managers: tuple[str, ...]
    workers: tuple[str, ...]
    consul_servers: tuple[str, ...]
    container_managers: tuple[str, ...]
    swarm: SwarmSpec
    consul: ConsulSpec
    manager: ContainerManagerSpec
    identity: Identity
    override: tuple[str, ...] = field(default=(), metadata=LOCAL)
    backup: BackupSpec = field(default=BackupSpec())
    workloads: Mapping[str, Any] = field(default_factory=dict, metadata=LOCAL)
    stacks: Mapping[str, DockerStackSpec] = field(default_factory=dict, metadata=LOCAL)
    safe_updates: bool = field(default=True, kw_only=True, metadata=LOCAL)
    https: HttpsSpec | None = field(default=None, kw_only=True, metadata=LOCAL)
    private_network: PrivateNetwork | None = field(default=None, kw_only=True, metadata=LOCAL)
    lacks_private_network: bool = field(default=False, kw_only=True, compare=False, metadata=LOCAL)

    def access_of(self, host: HostFacts) -> Access:
        """Return the access to a host with the address that it has, or had, as a member."""
        if self.private_network:
            return self.private_network.joined(host.access)
        return replace(host.access, address=host.access.outer, outer="") if host.access.outer else host.access

    @property
    def hosts(self) -> tuple[str, ...]:
        """All hosts of the cluster, managers first."""
        return self.managers + self.workers

    @property
    def has_stacks(self) -> bool:
        """True if the settings describe a service of the cluster."""
        return bool(self.stacks or self.workloads or self.manager.portainer or self.https)

    @property
    def volume_keepers(self) -> tuple[str, ...]:
        """The hosts that may have backups of volumes. Chosen keepers of a cluster without stacks have its state."""
        backups = self.backup.volumes
        return backups.keepers if backups and (self.has_stacks or not backups.chosen) else ()

    @property
    def stacks_with_consul(self) -> tuple[str, ...]:
        return tuple(name for name, stack in self.stacks.items() if stack.consul)

    @property
    def secrets(self) -> frozenset[str]:
        """Profile names of the secrets that its services use."""
        in_files = (secret for stack in self.stacks.values() for secret in stack.secrets.values())
        portainer = self.manager.portainer
        its_own = (portainer.password, self.manager.key) if portainer else ()
        # Others are external, or have a file.
        declared = self.workloads.get("secrets", {})
        of_workloads = (name for name in declared if not declared[name])
        keys = (own.key for own in self.https.certificates) if self.https else ()
        dns = self.https.dns.credentials if self.https and self.https.dns else ""
        return frozenset(filter(None, (*of_workloads, *in_files, *its_own, *keys, dns)))


@dataclass(frozen=True)
class HostFacts:
    """The inventory entry of a host, with the stack's settings for contact with it.

    :ivar bmc: None for a host without one.
    :ivar serial: chassis serial number; checked against the host if set.
    :ivar uuid: system UUID, lower case; checked if set.
    :ivar macs: lower case, with colons; if set, the host must have at least one of them.
    :ivar hold: reason why Metalswarm must not contact the host, or None.
    :ivar lost: the host never comes back; its cluster removes it.
    :ivar protected: the host must not be removed or reinstalled.
    :ivar blank: the disks hold no data, so the first installation does not look for any.
    :ivar evict: the cluster removes the host during its hold; only with `hold`.
    :ivar fence: how the host is powered off; only with `evict`.
    :ivar on_stuck: overrides the pool's value; None keeps that.
    """

    name: str
    access: Access
    bmc: BmcAddress | None
    serial: str | None
    uuid: str | None
    macs: tuple[str, ...]
    rack: str | None
    hold: str | None
    lost: bool
    protected: bool
    blank: bool
    evict: bool = field(default=False, kw_only=True)
    fence: Fence | None = field(default=None, kw_only=True)
    on_stuck: OnStuck | None = field(default=None, kw_only=True)

    @property
    def given_up(self) -> bool:
        """True if the host is not contacted and its cluster removes it."""
        return self.lost or self.evict


@dataclass(frozen=True)
class HostSpec(HostFacts):
    """The complete wanted state of one host in a pool.

    :ivar generation: number of the wanted installation; 0 never installs.
    :ivar cluster: the cluster's id; only for purpose swarm.
    :ivar labels: swarm node labels of pool and host; the host's replace the pool's.
    :ivar max_unavailable: hosts of its pool that may be unavailable at the same time.
    :ivar engine: managed by Metalswarm, or kept as configured.
    :ivar pool_on_stuck: the pool's value of `on_stuck`.
    :ivar reboot: any text; a change reboots the host once. Empty for none.
    :ivar ready: requirements of the fleet and the pool; the pool's replace the fleet's.
    :ivar power_restore: set through the BMC; None changes nothing.
    :ivar boot_device: permanent boot device, set through the BMC.
    :ivar boot_mode: firmware mode for boots that are requested through the BMC; None requests none.
    :ivar hooks: by name, in the order in which they run.
    :ivar settings: of its system, by name; see :mod:`metalswarm.settings.models.host_settings`.
    :ivar daemon: keys for daemon.json from its tuning profile.
    :ivar install: system that the boot service installs; None if Metalswarm installs none.
    :ivar network: None leaves the host's network as it is.
    :ivar upgrade: any text; a change upgrades the host's packages once. Empty for none.
    :ivar bios: settings by the vendor's names.
    :ivar features: values of the host features that have no field of their own, by name.
    """

    generation: int
    purpose: Purpose
    pool: str
    power: PowerState
    cluster: str | None
    is_manager: bool
    is_consul_server: bool
    is_container_manager: bool
    labels: Mapping[str, str]
    on_leave: OnLeave
    on_destroy: OnLeave
    max_unavailable: int
    engine: EngineRule = EngineRule.MANAGED
    availability: Availability = Availability.ACTIVE
    reboot: str = ""
    pool_on_stuck: OnStuck = field(default=OnStuck.WAIT, kw_only=True)
    ready: ReadyFloors = field(default=ReadyFloors(), kw_only=True)
    power_restore: PowerRestore | None = field(default=None, kw_only=True)
    boot_device: LastingBoot = field(default=LastingBoot.DEFAULT, kw_only=True)
    boot_mode: FirmwareMode | None = field(default=None, kw_only=True)
    hooks: Mapping[str, HookSpec] = field(default_factory=dict, kw_only=True)
    settings: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    daemon: Mapping[str, Any] = field(default_factory=dict, kw_only=True)
    install: InstallSpec | None = field(default=None, kw_only=True)
    network: NetworkSpec | None = field(default=None, kw_only=True)
    upgrade: str = field(default="", kw_only=True)
    bios: Mapping[str, Any] = field(default_factory=dict, kw_only=True)
    features: Mapping[str, Any] = field(default_factory=dict, kw_only=True)

    @property
    def assignment(self) -> str:
        """The host's cluster, or its purpose."""
        return self.cluster or self.purpose.value

    @property
    def hook_seconds(self) -> float:
        """Longest time that the host's hooks take, one after the other."""
        return sum(hook.deadline for hook in self.hooks.values())


@dataclass(frozen=True)
class Fleet:
    """The complete wanted state of one stack.

    :ivar owner: `project/stack`, as in the ownership marker of every host. A renamed stack keeps its first name here.
    :ivar hosts: hosts in a pool, by name.
    :ivar clusters: by id.
    :ivar consul: the Consul binary; None without a cluster.
    :ivar unmanaged: hosts in no pool. They are never changed, but needed to remove resources of former pool members.
    :ivar boot: one boot service per network; none if another server installs systems.
    :ivar systems: everything that they can install, by name.
    :ivar registries: profile of the login of each private registry, by its address.
    :ivar folder: path of the data folder; see :meth:`data`.
    :ivar seed_number: the seed in use. The rotation numbers of the clusters include it.
    :ivar blank_by_default: hosts that have `blank` from the `defaults` of their inventory.
    """

    owner: str
    hosts: Mapping[str, HostSpec]
    clusters: Mapping[str, ClusterSpec]
    limits: Limits
    deadlines: Deadlines
    ready: ReadyFloors
    docker: DockerSpec
    consul: Artifact | None
    unmanaged: Mapping[str, HostFacts] = field(default_factory=dict)
    boot: tuple[BootSpec, ...] = ()
    systems: Mapping[str, System] = field(default_factory=dict)
    registries: Mapping[str, str] = field(default_factory=dict)
    folder: str = USUAL_FOLDER
    seed_number: int = 1
    renamed: Renamed | None = None
    blank_by_default: tuple[str, ...] = ()

    @property
    def stack(self) -> str:
        """Present name of the stack, without its project."""
        return self.renamed.new if self.renamed else self.owner.rpartition("/")[2]

    def data(self, root: Path) -> DataFolder:
        """Return the folder with what must outlast a run.

        :param root: the project's folder.
        """
        return DataFolder.of(root, self.owner, self.folder)

    def facts(self, host: str) -> HostFacts | None:
        """Return the inventory entry of a host, in a pool or not; None if the inventory does not list it."""
        return self.hosts.get(host) or self.unmanaged.get(host)

    def boot_service(self, access: Access) -> BootSpec | None:
        """Return the boot service of a host's network; None without one."""
        serving = (boot for boot in self.boot if boot.serves(access.own_address))
        return min(serving, key=lambda boot: not boot.subnet, default=None)

    def installs_over_ssh(self, host: str) -> bool:
        """Return True if a host of the inventory would be installed from its running system."""
        facts = self.facts(host)
        boot = self.boot_service(facts.access) if facts else None
        return boot is not None and boot.method is BootMethod.SSH

    def images(self, boot: BootSpec) -> tuple[System, ...]:
        """Return the disk images that a boot service needs for the hosts in pools."""
        served = (host for host in self.hosts.values() if boot.serves(host.access.own_address))
        used = {self.systems[host.install.system] for host in served if host.install}
        return tuple(sorted((system for system in used if not system.installer), key=lambda system: system.url))

    def overrides_of(self, host: str) -> tuple[str, ...]:
        """Return the rules that the host's cluster waives."""
        spec = self.hosts.get(host)
        cluster = self.clusters.get(spec.cluster) if spec and spec.cluster else None
        return cluster.override if cluster else ()

    def members(self, cluster: str) -> Iterator[HostSpec]:
        """Return the hosts of a cluster, managers first."""
        return (self.hosts[name] for name in self.clusters[cluster].hosts)
