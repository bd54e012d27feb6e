"""Swarm state of one engine, and the node list of the managers."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from cryptography import x509
from cryptography.x509.oid import NameOID

from metalswarm.docker.api import DockerApi
from metalswarm.docker.config import swarm_state
from metalswarm.model.node import Node, Role
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.plan import LocalState
from metalswarm.wait import Run


@dataclass(frozen=True)
class Local:
    """Swarm state that an engine reports about itself.

    :ivar name: its host name.
    :ivar swarm: ID of its swarm; None if it is in none or the ID is unknown.
    :ivar role: None if it has none, or while the role changes.
    :ivar error: error message of the engine, or an empty string.
    :ivar managers: addresses of the managers it knows, `ip:port`.
    :ivar settings: of its swarm; only a manager with a leader reports them.
    """

    name: str
    state: LocalState
    node: str | None = None
    swarm: str | None = None
    role: Role | None = None
    error: str = ""
    managers: tuple[str, ...] = ()
    settings: SwarmState | None = field(default=None, compare=False)


@dataclass(frozen=True)
class SwarmState:
    """Settings of a swarm that Metalswarm does not change after its creation.

    :ivar pools: CIDRs for overlay networks; empty if unknown.
    :ivar autolock: its managers need a key after each restart.
    """

    id: str
    pools: tuple[str, ...] = ()
    subnet_size: int = 24
    data_path_port: int = 4789
    autolock: bool = False

    @classmethod
    def of(cls, said: Mapping[str, Any]) -> SwarmState:
        """Parse a manager's `/swarm`, or `Swarm.Cluster` of its `/info`. Swarms of old engines have the defaults."""
        return cls(
            id=str(said["ID"]),
            pools=tuple(str(one) for one in said.get("DefaultAddrPool") or ()),
            subnet_size=int(said.get("SubnetSize") or cls.subnet_size),
            data_path_port=int(said.get("DataPathPort") or cls.data_path_port),
            autolock=bool(((said.get("Spec") or {}).get("EncryptionConfig") or {}).get("AutoLockManagers")),
        )

    def differences(self, wanted: SwarmSpec) -> tuple[str, ...]:
        """Describe the settings that the swarm does not have."""
        return tuple(
            f"swarm.{key} is {', '.join(found)} since its creation, wanted {value}; restore the setting"
            for key, (found, value) in self.fixed(wanted).items()
        )

    def fixed(self, wanted: SwarmSpec) -> dict[str, tuple[tuple[str, ...], str]]:
        """Return the values of the swarm and the wanted one, by the name of each setting that differs."""
        values = (
            ("address_pool", wanted.address_pool, self.pools or (wanted.address_pool,)),
            ("subnet_size", wanted.subnet_size, (self.subnet_size,)),
            ("data_path_port", wanted.data_path_port, (self.data_path_port,)),
        )
        return {key: (tuple(map(str, found)), str(value)) for key, value, found in values if value not in found}


@dataclass(frozen=True)
class View:
    """Swarm as one of its managers reports it.

    :ivar swarm: its ID.
    :ivar settings: None if they were not read.
    """

    swarm: str
    nodes: tuple[Node, ...]
    settings: SwarmState | None = None

    @property
    def managers(self) -> tuple[str, ...]:
        """IDs of the nodes with a vote in Raft."""
        return tuple(node.id for node in self.nodes if node.voter)

    @property
    def reachable(self) -> tuple[str, ...]:
        return tuple(node.id for node in self.nodes if node.voter and node.reachable)

    def node(self, node: str | None) -> Node | None:
        return next((one for one in self.nodes if one.id == node), None)

    def incarnations_of(self, host: str) -> tuple[Node, ...]:
        return tuple(node for node in self.nodes if node.is_of(host))


def observe_local(ssh: Ssh, api: DockerApi, *, confirm_manager: bool = True) -> Local:
    """Read the swarm state of an engine, and its node certificate.

    For workers, and for engines in error or still joining, only the certificate has the swarm's ID.

    :param confirm_manager: False skips the certificate of a manager with a leader. It may have been demoted just now.
    :raises EngineSilent: the engine does not answer.
    Source: swarmkit, ca/certificates.go: common name is the node's id, organisation the cluster's, unit the role.
    """
    info = api.info()
    local = _local(info)
    if local.state is LocalState.INACTIVE or (not confirm_manager and local.role is Role.MANAGER and local.settings):
        return local
    content = ssh.read(f"{info.get('DockerRootDir', '/var/lib/docker')}/swarm/certificates/swarm-node.crt")
    return _local(info, certificate=content) if content else local


def observe_view(api: DockerApi, settings: SwarmState | None = None) -> View:
    """Read the whole swarm from a manager.

    :param settings: if this manager has just reported them.
    :raises EngineRefused: the engine is no manager, or there is no leader.
    """
    settings = settings or SwarmState.of(api.swarm())
    return View(settings.id, tuple(api.nodes()), settings)


def _local(info: Mapping[str, Any], certificate: bytes | None = None) -> Local:
    swarm = info.get("Swarm") or {}
    state = LocalState(swarm_state(info))
    if state is LocalState.INACTIVE:
        return Local(str(info["Name"]), state)
    settings = SwarmState.of(swarm["Cluster"]) if (swarm.get("Cluster") or {}).get("ID") else None
    cluster = settings.id if settings else None
    role = (Role.MANAGER if swarm.get("ControlAvailable") else Role.WORKER) if state is LocalState.ACTIVE else None
    node = swarm.get("NodeID") or None
    if certificate:
        named, organisation, unit = _subject(certificate)
        cluster = cluster or organisation
        node = node or named
        # A demoted manager gets its worker certificate later, from another manager. Until then it has no role. If that
        # other manager were demoted too early, the node could not get its certificate.
        if role is not None and unit != f"swarm-{role}":
            role = None
    return Local(
        name=str(info["Name"]),
        state=state,
        node=node,
        swarm=cluster,
        role=role,
        error=str(swarm.get("Error") or ""),
        managers=tuple(str(one["Addr"]) for one in swarm.get("RemoteManagers") or []),
        settings=settings,
    )


def _subject(certificate: bytes) -> tuple[str | None, str | None, str | None]:
    """Return common name, organisation and organisational unit."""
    try:
        subject = x509.load_pem_x509_certificate(certificate).subject
    except ValueError:
        return None, None, None
    oids = (NameOID.COMMON_NAME, NameOID.ORGANIZATION_NAME, NameOID.ORGANIZATIONAL_UNIT_NAME)
    found = [subject.get_attributes_for_oid(oid) for oid in oids]
    name, organisation, unit = (str(names[0].value) if names else None for names in found)
    return name, organisation, unit


class OwnEngine:
    """Client for one engine's swarm state. It measures how long the engine is in error. Not thread-safe."""

    def __init__(self, ssh: Ssh, api: DockerApi, run: Run) -> None:
        self.ssh, self.api = ssh, api
        self._run = run
        self._error_since: float | None = None

    def look(self) -> Local:
        """Read the swarm state.

        :raises EngineSilent: the engine does not answer.
        """
        local = observe_local(self.ssh, self.api)
        if local.state is not LocalState.ERROR:
            self._error_since = None
        elif self._error_since is None:
            self._error_since = self._run.clock()
        return local

    @property
    def error_seconds(self) -> float:
        """Seconds since the engine has been in error; 0 if it is not."""
        return 0.0 if self._error_since is None else self._run.clock() - self._error_since
