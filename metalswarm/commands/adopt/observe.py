"""Observation of a running swarm through one of its managers and of each of its hosts. Changes nothing."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from cryptography import x509
from cryptography.x509.oid import NameOID

from metalswarm.consul import spec as paths
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.docker.config import TLS_DIRECTORY, has_tls, without_ours
from metalswarm.errors import Cancelled, HostError, HostFault, MetalError
from metalswarm.features.closed_ports import files as closed_ports
from metalswarm.features.firewall import files as firewall
from metalswarm.features.floating import files as floating
from metalswarm.features.https import files as https
from metalswarm.features.images.host import kept_images
from metalswarm.features.notify import tick as notify
from metalswarm.features.one_writer.host import has_wrapper
from metalswarm.features.private_network import files as private_network
from metalswarm.features.private_network.wireguard import outer_addresses
from metalswarm.host.archive import stamp_of
from metalswarm.host.facts import Facts, observe_facts
from metalswarm.host.marker import Marker, read_marker
from metalswarm.host.package_managers import packages_of
from metalswarm.host.service import UNIT_FOLDER
from metalswarm.model.node import Node, Role
from metalswarm.parallel import in_parallel
from metalswarm.settings.access import Access
from metalswarm.settings.checking.networks import parse_address
from metalswarm.ssh.session import Ssh
from metalswarm.stackengine.api import BINARY, CONFIG, parse_arguments
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.state import SwarmState, observe_local, observe_view
from metalswarm.volumes.backups.backup_paths import SCRIPT as BACKUP_SCRIPT
from metalswarm.wait import LOOK_SECONDS


@dataclass(frozen=True)
class NodeState:
    """One line of `docker node ls`.

    :ivar name: host name that its engine reported.
    :ivar address: IP address known to the managers.
    :ivar state: ready, down, unknown or disconnected.
    :ivar labels: all node labels.
    """

    id: str
    name: str
    address: str
    manager: bool
    state: str
    availability: str
    labels: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class EngineState:
    """The Docker Engine of a host.

    :ivar package: its package; empty if no package installed it.
    :ivar version: version of the package.
    :ivar daemon: daemon.json without the keys that Metalswarm sets.
    :ivar ours: Metalswarm configured the engine.
    :ivar cluster, ca: cluster name and rotation number in the CA of its certificate, if Metalswarm configured it.
    :ivar port: API port with mutual TLS on a manager that Metalswarm configured; 0 elsewhere.
    """

    package: str
    version: str
    daemon: Mapping[str, Any] = field(default_factory=dict)
    ours: bool = False
    cluster: str = ""
    ca: int = 1
    port: int = 0


@dataclass(frozen=True)
class ConsulState:
    """A Consul agent that Metalswarm installed.

    :ivar sha256: digest for the settings, of the program or of its archive.
    :ivar archive: the digest is that of the archive.
    """

    datacenter: str
    server: bool
    version: str
    sha256: str
    archive: bool = False


@dataclass(frozen=True)
class ContainerManagerState:
    """A container manager that Metalswarm installed.

    :ivar admin: the node runs the controller.
    :ivar sha256: digest of the program.
    """

    admin: bool
    sha256: str


@dataclass(frozen=True)
class HostState:
    """One host of the swarm.

    :ivar unreached: why the host could not be observed; empty if it was.
    :ivar address: address at which it answered.
    :ivar host_key: `type base64` of its SSH host key.
    :ivar foreign_consul: a Consul agent runs that Metalswarm did not install.
    :ivar keys: keys of the cluster's settings whose files are on the host.
    :ivar kept_images: `docker.keep_images`; None if no timer removes images.
    :ivar has_defaults: it has the wrapper of runc, which came with the default backups.
    """

    node: NodeState
    unreached: str = ""
    address: str = ""
    host_key: str = ""
    release: str = ""
    serial: str | None = None
    uuid: str | None = None
    macs: tuple[str, ...] = ()
    marker: Marker | None = None
    engine: EngineState = EngineState("", "")
    consul: ConsulState | None = None
    foreign_consul: bool = False
    manager: ContainerManagerState | None = None
    keys: frozenset[str] = frozenset()
    kept_images: int | None = None
    has_defaults: bool = False


@dataclass(frozen=True)
class ClusterState:
    """A swarm with its hosts.

    :ivar hosts: managers first, then by name.
    :ivar stacks: the Docker stacks that the stack of this run has deployed.
    """

    swarm: SwarmState
    hosts: tuple[HostState, ...]
    stacks: frozenset[str] = frozenset()


def _consul(ssh: Ssh) -> ConsulState | None:
    """Read the settings of the agent that Metalswarm installed, without the secrets in its file."""
    if (config := ssh.read(paths.CONFIG)) is None:
        return None
    found = _object(config)
    said = ssh.run([paths.BINARY, "version"], check=False).stdout
    version = re.search(r"Consul v(\S+)", said)
    stamp = stamp_of(ssh, paths.BINARY)
    digest = stamp or ssh.run(["sha256sum", "--", paths.BINARY], check=False).stdout.partition(" ")[0]
    return ConsulState(
        datacenter=str(found.get("datacenter", "")),
        server=bool(found.get("server")),
        version=version[1] if version else "",
        sha256=digest,
        archive=stamp is not None,
    )


_PACKAGES = ("docker.io", "docker-ce", "moby-engine")
_VIRTUAL = re.compile(r"docker|veth|br-|virbr|vxlan|cali|flannel|tun|tap")
_SOCKET = "/etc/systemd/system/metalswarm-swarm-port.socket"
_FILES_OF_KEYS = {
    "backup": BACKUP_SCRIPT,
    "firewall": firewall.PATH,
    "floating": f"{UNIT_FOLDER}/{floating.UNIT}",
    "https": https.SETTINGS,
    "notify": notify.SETTINGS,
    "private_network": private_network.RULES,
}


def see_host(ssh: Ssh, node: NodeState) -> HostState:
    """Observe a host that answers.

    :raises HostError: the host cannot be asked, or its ownership marker cannot be read.
    """
    facts, consul = observe_facts(ssh), _consul(ssh)
    return HostState(
        node=node,
        address=ssh.access.address,
        host_key=ssh.host_key,
        release=facts.release,
        serial=facts.serial,
        uuid=facts.uuid,
        macs=tuple(mac for name, mac in facts.macs.items() if not _VIRTUAL.match(name)),
        marker=read_marker(ssh),
        engine=_engine(ssh, facts),
        consul=consul,
        foreign_consul=consul is None and '"consul"' in ssh.run(["ss", "-Hltnp"]).stdout,
        manager=_manager(ssh),
        keys=_keys(ssh),
        kept_images=kept_images(ssh),
        has_defaults=has_wrapper(ssh),
    )


def _keys(ssh: Ssh) -> frozenset[str]:
    rules, *contents = ssh.read_all(f"{closed_ports.HOME}/rules", *_FILES_OF_KEYS.values())
    found = {key for key, content in zip(_FILES_OF_KEYS, contents, strict=True) if content is not None}
    admits_others = re.search(rb"^(admin|trusted) ", rules or b"", re.MULTILINE)
    return frozenset(found | {"closed_ports"} if admits_others else found)


def _engine(ssh: Ssh, facts: Facts) -> EngineState:
    package, version = _package(ssh, facts)
    content = ssh.read("/etc/docker/daemon.json")
    rest = without_ours(content.decode("utf-8", "replace")) if content else None
    daemon = _object(rest) if rest else {}
    if not has_tls(ssh):
        return EngineState(package, version, daemon)
    cluster, ca = _authority(ssh.read(f"{TLS_DIRECTORY}/ca.pem"))
    return EngineState(package, version, daemon, ours=True, cluster=cluster, ca=ca, port=_port(ssh))


def _package(ssh: Ssh, facts: Facts) -> tuple[str, str]:
    packages = packages_of(ssh, facts)
    for name in _PACKAGES:
        version = packages.installed(name)
        if version:
            return name, version
    return "", ""


def _authority(pem: bytes | None) -> tuple[str, int]:
    """Return cluster name and rotation number from the subject that :mod:`metalswarm.pki.authority` writes."""
    try:
        subject = x509.load_pem_x509_certificate(pem or b"").subject
    except ValueError:
        return "", 1
    names = subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    found = re.fullmatch(r"metalswarm (\S+) CA (\d+)", str(names[0].value)) if names else None
    return (found[1], int(found[2])) if found else ("", 1)


def _port(ssh: Ssh) -> int:
    content = ssh.read(_SOCKET)
    found = re.search(r"^ListenStream=.*:(\d+)$", content.decode(), re.MULTILINE) if content else None
    return int(found[1]) if found else 0


def _manager(ssh: Ssh) -> ContainerManagerState | None:
    """Read the container manager's flags without the key in the same file."""
    content = ssh.read(CONFIG)
    arguments = parse_arguments(content.decode("utf-8", "replace")) if content else None
    if arguments is None:
        return None
    digest = ssh.run(["sha256sum", "--", BINARY], check=False).stdout.partition(" ")[0]
    return ContainerManagerState(arguments.admin, digest)


def _object(text: str | bytes) -> dict[str, Any]:
    try:
        found = json.loads(text)
    except ValueError:
        return {}
    return dict(found) if isinstance(found, dict) else {}


def observe_swarm(ctx: Context, manager: Access) -> ClusterState:
    """Observe the swarm of a manager, and every host that accepts the same login.

    :param manager: the manager's SSH access; the other hosts use the same user, port, key and jump host.
    :raises HostError: the manager cannot be reached.
    :raises MetalError: the host is no manager, or its swarm has no leader.
    """
    ssh = ctx.ssh.connect(manager, deadline=ctx.run.deadline(LOOK_SECONDS))
    with DockerApi(ssh) as api:
        local = observe_local(ssh, api)
        if local.state is not LocalState.ACTIVE or local.role is not Role.MANAGER:
            raise MetalError(
                "is not a manager of a swarm",
                host=manager.host,
                seen=" ".join(filter(None, (f"its engine is {local.state}", local.role, local.error))),
                next_step="name a manager of the swarm instead of this host",
            )
        swarm = SwarmState.of(api.swarm())
        view = observe_view(api)
        stacks = {service.stack for service in api.services() if service.stack and service.owner == ctx.fleet.owner}
    ordered = sorted(view.nodes, key=lambda node: (node.role is not Role.MANAGER, node.name))
    nodes = {node.id: node for node in ordered}
    (own,) = (node for node in ordered if node.id == local.node)
    outer = _behind_tunnels(ssh, _address(own), manager.address)
    hosts = in_parallel(lambda node_id: _look(ctx, manager, nodes[node_id], outer, own=node_id == local.node), nodes)
    return ClusterState(swarm, tuple(hosts.values()), frozenset(stacks))


def _behind_tunnels(ssh: Ssh, own: str, login: str) -> dict[str, str]:
    """Return the hosts' own addresses by those in their private network, which are all that the swarm knows."""
    if ssh.read(private_network.RULES) is None:
        return {}
    return {**outer_addresses(private_network.SCRIPT.ask(ssh, private_network.Installed, "observe")), own: login}


def _look(ctx: Context, manager: Access, node: Node, outer: Mapping[str, str], *, own: bool) -> HostState:
    line = NodeState(
        id=node.id,
        name=node.name.partition(".")[0],
        address=outer.get(_address(node), _address(node)),
        manager=node.role is Role.MANAGER,
        state=node.state,
        availability=node.availability,
        labels=dict(node.labels),
    )
    ways = [line.address, *([manager.address] if own and _is_address(manager.address) else [])]
    said = []
    for address in dict.fromkeys(filter(None, ways)):
        access = replace(manager, host=f"{line.name} ({line.id[:8]})", address=address, host_key=None)
        try:
            return _seen(ctx, access, line)
        except Cancelled:
            raise
        except MetalError as error:
            said.append(f"{address}: {error.what}" + (f" ({error.seen})" if error.seen else ""))
    return HostState(line, unreached="; ".join(said) or "the managers know no address")


def _seen(ctx: Context, access: Access, line: NodeState) -> HostState:
    ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(LOOK_SECONDS))
    with DockerApi(ssh, timeout=LOOK_SECONDS) as api:
        local = observe_local(ssh, api)
    if local.node != line.id:
        raise HostError(
            f"another machine answers at this address: its node id is {local.node or 'none'}",
            fault=HostFault.NOT_OURS,
            host=line.name,
        )
    return see_host(ssh, line)


def _address(node: Node) -> str:
    """Return a manager's raft address, or the address that the managers saw. A leader may report 0.0.0.0."""
    for text in (node.raft.rpartition(":")[0].strip("[]"), node.address):
        if _is_address(text):
            return text
    return ""


def _is_address(text: str) -> bool:
    address = parse_address(text)
    return address is not None and not address.is_unspecified
