"""Types of the settings, for programs that give them in Python. `python -m tools arguments` writes this file."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal, Required, TypedDict

from pulumi import Input

__all__ = [
    "ArtifactArgs",
    "BackupArgs",
    "BmcArgs",
    "ClosedPortsArgs",
    "ClusterArgs",
    "ConsulArgs",
    "DiskArgs",
    "DnsChallengeArgs",
    "DockerHostArgs",
    "DockerStackArgs",
    "FirewallArgs",
    "FloatingArgs",
    "HookArgs",
    "HostArgs",
    "HostNetworkArgs",
    "HostSettingsArgs",
    "HttpsArgs",
    "IdentityArgs",
    "Ipv6Args",
    "LinkArgs",
    "ManagerArgs",
    "NicArgs",
    "NotifyArgs",
    "OwnCertificateArgs",
    "PoolArgs",
    "PrivateNetworkArgs",
    "ReadyArgs",
    "RouteArgs",
    "SshArgs",
    "StackEngineArgs",
    "StorageArgs",
    "SwarmArgs",
    "SwarmClusterArgs",
    "VlanArgs",
    "VolumeBackupsArgs",
]


class ArtifactArgs(TypedDict, total=False):
    sha256: Input[str | None]
    sha256_arm64: Input[str | None]
    sha256_url: Input[str | None]
    url: Required[Input[str]]
    version: Required[Input[str]]


class BackupArgs(TypedDict, total=False):
    automatic: Input[bool]
    folder: Input[str | None]
    keep: Input[int]
    volumes: Input[VolumeBackupsArgs | Literal["none"] | None]


class BmcArgs(TypedDict, total=False):
    address: Required[Input[str | None]]
    ca: Input[str | int | None]
    credentials: Input[str | None]
    driver: Input[Literal["builtin", "pyghmi"] | None]
    fingerprint: Input[str | None]
    jump: Input[str | None]
    plain_http: Input[bool | None]
    port: Input[int | None]
    protocol: Input[Literal["ipmi", "redfish", "auto"] | None]
    redfish_port: Input[int | None]
    system: Input[str | int | None]


class ClosedPortsArgs(TypedDict, total=False):
    admins: Input[Sequence[str]]
    containers: Input[Sequence[int | Literal["bmc"]]]
    enabled: Input[bool]
    members: Input[Sequence[str]]


class ClusterArgs(TypedDict, total=False):
    backup: Input[BackupArgs]
    closed_ports: Input[ClosedPortsArgs | None]
    consul: Input[ConsulArgs]
    firewall: Input[FirewallArgs | None]
    floating: Input[FloatingArgs | None]
    https: Input[HttpsArgs | None]
    id: Input[str | None]
    identity: Input[IdentityArgs]
    manager: Input[ManagerArgs]
    managers: Required[Input[Sequence[str]]]
    notify: Input[str | NotifyArgs | None]
    override: Input[
        Sequence[Literal["address", "birth", "identity", "last", "needed", "networks", "quorum", "tolerance", "voters"]]
    ]
    private_network: Input[bool | PrivateNetworkArgs | None]
    safe_updates: Input[bool]
    ssh_keys: Input[Mapping[str, str] | None]
    stacks: Input[Mapping[str, str | Sequence[str] | DockerStackArgs]]
    swarm: Input[SwarmArgs]


class ConsulArgs(TypedDict, total=False):
    datacenter: Input[str | None]
    servers: Input[Sequence[str] | None]


class DiskArgs(TypedDict, total=False):
    count: Input[int | Mapping[str, Any]]
    id: Input[str]
    kind: Input[Literal["hdd", "ssd", "nvme"] | None]
    model: Input[str]
    size: Input[int | str | Mapping[str, Any] | None]


class DnsChallengeArgs(TypedDict, total=False):
    credentials: Required[Input[str]]
    provider: Required[Input[str]]
    resolvers: Input[Sequence[str]]
    zones: Input[Sequence[str]]


class DockerHostArgs(TypedDict, total=False):
    address: Required[Input[Any]]
    availability: Input[Literal["active", "pause", "drain"]]
    bios: Input[Mapping[str, str | int | bool]]
    blank: Input[bool | None]
    bmc: Required[Input[str | BmcArgs]]
    boot_device: Input[Literal["default", "disk", "pxe"]]
    boot_mode: Input[Literal["uefi", "legacy"] | None]
    disk: Input[DiskArgs | None]
    engine: Input[Literal["managed", "keep"]]
    evict: Input[bool]
    fence: Input[Literal["bmc", "confirmed"] | None]
    firewall: Input[FirewallArgs | None]
    generation: Input[int]
    hold: Input[str | None]
    hooks: Input[Mapping[str, HookArgs | Literal["none"]]]
    host_key: Input[str | None]
    labels: Input[Mapping[str, str | int]]
    lost: Input[bool]
    macs: Input[Sequence[str]]
    max_unavailable: Input[int | None]
    network: Input[HostNetworkArgs | None]
    on_destroy: Input[Literal["keep", "off", "reinstall"]]
    on_leave: Input[Literal["keep", "off", "reinstall"]]
    on_stuck: Input[Literal["wait", "force", "stop"]]
    power: Input[Literal["on", "off"]]
    power_restore: Input[Literal["off", "previous", "on"] | None]
    protected: Input[bool]
    rack: Input[str | int | None]
    ready: Input[ReadyArgs | None]
    reboot: Input[str | int | None]
    serial: Input[str | int | None]
    settings: Input[HostSettingsArgs]
    ssh: Input[SshArgs]
    ssh_keys: Input[Mapping[str, str] | None]
    storage: Input[StorageArgs | None]
    system: Input[str | None]
    tuning: Input[str | None]
    upgrade: Input[str | int | None]
    user_data: Input[str | None]
    uuid: Input[str | None]
    wipe: Input[Literal["system", "all"] | Sequence[DiskArgs] | None]


class DockerStackArgs(TypedDict, total=False):
    build: Input[bool]
    builder: Input[Literal["local", "cluster"] | None]
    compose: Input[bool | None]
    consul: Input[bool | Sequence[str]]
    environment: Input[Mapping[str, str | int]]
    files: Required[Input[str | Sequence[str]]]
    one_host: Input[bool]
    secrets: Input[Mapping[str, str]]


class FirewallArgs(TypedDict, total=False):
    admins: Required[Input[Sequence[str]]]
    members: Input[Sequence[str]]
    ports: Input[Mapping[str, Literal["all", "admins", "members"] | Sequence[str]]]


class FloatingArgs(TypedDict, total=False):
    address: Required[Input[str]]
    pools: Input[Sequence[str]]
    ports: Input[Sequence[int]]


class HookArgs(TypedDict, total=False):
    after: Input[Literal["ready", "join"] | None]
    before: Input[Literal["leave"] | None]
    deadline: Input[float | str]
    delete: Input[str | Sequence[str] | None]
    drain: Input[bool]
    here: Input[bool]
    run: Required[Input[str | Sequence[str]]]
    stdin: Input[str | None]
    update: Input[str | Sequence[str] | None]


class HostArgs(TypedDict, total=False):
    address: Required[Input[Any]]
    blank: Input[bool | None]
    bmc: Required[Input[str | BmcArgs]]
    evict: Input[bool]
    fence: Input[Literal["bmc", "confirmed"] | None]
    hold: Input[str | None]
    host_key: Input[str | None]
    lost: Input[bool]
    macs: Input[Sequence[str]]
    protected: Input[bool]
    rack: Input[str | int | None]
    serial: Input[str | int | None]
    ssh: Input[SshArgs]
    uuid: Input[str | None]


class HostNetworkArgs(TypedDict, total=False):
    bond: Input[Literal["lacp", "active-backup"] | None]
    dns: Input[Sequence[Any]]
    gateway: Input[Any | None]
    gateways: Input[Mapping[str, Any]]
    ipv6: Input[Ipv6Args | None]
    links: Input[Mapping[str, LinkArgs]]
    mtu: Input[int]
    nics: Input[NicArgs | None]
    on_link: Input[bool]
    prefix: Input[int | None]
    routes: Input[Sequence[str]]
    static_routes: Input[Sequence[RouteArgs]]
    vlan: Input[int | None]
    vlans: Input[Mapping[str, VlanArgs]]


class HostSettingsArgs(TypedDict, total=False):
    timezone: Input[str | None]


class HttpsArgs(TypedDict, total=False):
    ca: Input[str | None]
    certificates: Input[Sequence[OwnCertificateArgs]]
    dns: Input[DnsChallengeArgs | None]
    email: Required[Input[str]]
    image: Input[str]
    lego: Input[ArtifactArgs | None]
    options: Input[Sequence[str | int]]
    ports: Input[Sequence[int | str]]
    server: Input[str]
    subnet: Input[str | None]


class IdentityArgs(TypedDict, total=False):
    acl: Input[int]
    ca: Input[int]
    gossip: Input[int]
    join: Input[int]
    swarm: Input[int]


class Ipv6Args(TypedDict, total=False):
    addresses: Required[Input[Mapping[str, str]]]
    gateway: Input[Any | None]


class LinkArgs(TypedDict, total=False):
    addresses: Input[Mapping[str, Any]]
    bond: Input[Literal["lacp", "active-backup"] | None]
    gateway: Input[Any | None]
    ipv6: Input[Ipv6Args | None]
    mtu: Input[int]
    nics: Input[NicArgs | None]
    on_link: Input[bool]
    static_routes: Input[Sequence[RouteArgs]]
    subnet: Input[str | None]
    vlans: Input[Mapping[str, VlanArgs]]


class ManagerArgs(TypedDict, total=False):
    driver: Input[Literal["none", "stackengine", "portainer"]]
    key: Input[str]
    nodes: Input[Sequence[str] | None]
    password: Input[str]
    registry: Input[str | int | None]
    sha256: Input[str | None]
    sha256_url: Input[str | None]
    url: Input[str | None]
    version: Input[str | None]


class NicArgs(TypedDict, total=False):
    count: Input[int | Mapping[str, Any]]
    mac: Input[str | None]
    name: Input[str]
    speed: Input[int | str | Mapping[str, Any] | None]


class NotifyArgs(TypedDict, total=False):
    heartbeat: Input[str | None]
    webhook: Required[Input[str]]


class OwnCertificateArgs(TypedDict, total=False):
    file: Required[Input[str | int]]
    key: Required[Input[str]]


class PoolArgs(TypedDict, total=False):
    availability: Input[Literal["active", "pause", "drain"]]
    bios: Input[Mapping[str, str | int | bool]]
    boot_device: Input[Literal["default", "disk", "pxe"]]
    boot_mode: Input[Literal["uefi", "legacy"] | None]
    disk: Input[DiskArgs | None]
    engine: Input[Literal["managed", "keep"]]
    firewall: Input[FirewallArgs | None]
    generation: Input[int]
    hooks: Input[Mapping[str, HookArgs | Literal["none"]]]
    hosts: Required[Input[Sequence[str]]]
    labels: Input[Mapping[str, str | int]]
    max_unavailable: Input[int | None]
    network: Input[HostNetworkArgs | None]
    on_destroy: Input[Literal["keep", "off", "reinstall"]]
    on_leave: Input[Literal["keep", "off", "reinstall"]]
    on_stuck: Input[Literal["wait", "force", "stop"]]
    power: Input[Literal["on", "off"]]
    power_restore: Input[Literal["off", "previous", "on"] | None]
    ready: Input[ReadyArgs | None]
    reboot: Input[str | int | None]
    settings: Input[HostSettingsArgs]
    ssh_keys: Input[Mapping[str, str] | None]
    storage: Input[StorageArgs | None]
    system: Input[str | None]
    tuning: Input[str | None]
    upgrade: Input[str | int | None]
    user_data: Input[str | None]
    wipe: Input[Literal["system", "all"] | Sequence[DiskArgs] | None]


class PrivateNetworkArgs(TypedDict, total=False):
    addresses: Input[Mapping[str, Any]]
    mtu: Input[int]
    port: Input[int]
    range: Input[str]


class ReadyArgs(TypedDict, total=False):
    clock_skew: Input[float | str]
    cpus: Input[int | Mapping[str, Any]]
    disks: Input[Sequence[DiskArgs]]
    free_inodes: Input[int]
    free_space: Input[int | str]
    kernel: Input[Sequence[str]]
    memory: Input[int | str | Mapping[str, Any]]
    nics: Input[Sequence[NicArgs]]
    os: Input[Sequence[str]]
    time_sync: Input[bool]


class RouteArgs(TypedDict, total=False):
    to: Required[Input[str]]
    via: Required[Input[Any]]


class SshArgs(TypedDict, total=False):
    address: Input[str | None]
    jump: Input[str | None]
    key: Input[str | None]
    port: Input[int | None]
    sudo: Input[bool | None]
    user: Input[str | int | None]


class StackEngineArgs(TypedDict, total=False):
    sha256: Input[str | None]
    sha256_url: Input[str | None]
    url: Input[str | None]
    version: Input[str | None]


class StorageArgs(TypedDict, total=False):
    docker: Input[DiskArgs | None]
    system: Input[DiskArgs]


class SwarmArgs(TypedDict, total=False):
    address_pool: Input[str]
    data_path_port: Input[int]
    interface: Input[str | None]
    mtu: Input[int | None]
    port: Input[int]
    rebalance: Input[bool]
    subnet_size: Input[int]


class SwarmClusterArgs(TypedDict, total=False):
    address_pool: Input[str]
    backup: Input[BackupArgs]
    closed_ports: Input[ClosedPortsArgs | None]
    data_path_port: Input[int]
    firewall: Input[FirewallArgs | None]
    floating: Input[FloatingArgs | None]
    https: Input[HttpsArgs | None]
    id: Input[str | None]
    identity: Input[IdentityArgs]
    interface: Input[str | None]
    manager: Input[ManagerArgs]
    mtu: Input[int | None]
    notify: Input[str | NotifyArgs | None]
    override: Input[
        Sequence[Literal["address", "birth", "identity", "last", "needed", "networks", "quorum", "tolerance", "voters"]]
    ]
    port: Input[int]
    private_network: Input[bool | PrivateNetworkArgs | None]
    rebalance: Input[bool]
    safe_updates: Input[bool]
    ssh_keys: Input[Mapping[str, str] | None]
    stacks: Input[Mapping[str, str | Sequence[str] | DockerStackArgs]]
    subnet_size: Input[int]


class VlanArgs(TypedDict, total=False):
    addresses: Input[Mapping[str, Any]]
    gateway: Input[Any | None]
    id: Required[Input[int]]
    ipv6: Input[Ipv6Args | None]
    mtu: Input[int | None]
    on_link: Input[bool]
    static_routes: Input[Sequence[RouteArgs]]
    subnet: Required[Input[str]]


class VolumeBackupsArgs(TypedDict, total=False):
    credentials: Input[str | None]
    dump: Input[Mapping[str, str | int]]
    exclude: Input[Sequence[str]]
    host_key: Input[str | None]
    keep: Input[int]
    max_pause: Input[float | str]
    port: Input[int]
    prune: Input[bool]
    reserve: Input[int | str | None]
    schedule: Input[str]
    to: Input[str | Sequence[str]]
