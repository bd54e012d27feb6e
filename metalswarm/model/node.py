"""A node of a swarm."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from metalswarm.model.constraints import ENGINE_LABELS, NODE_LABELS, Constraint
from metalswarm.model.entries import Entry, part
from metalswarm.model.labels import HOST_LABEL


class Role(str, Enum):  # noqa: UP042 (Python 3.9 has no StrEnum)
    """Role of a swarm node."""

    MANAGER = "manager"
    WORKER = "worker"

    def __str__(self) -> str:
        return self.value


@dataclass(frozen=True)
class Node:
    """A node in the managers' list.

    :ivar name: host name that its engine reports.
    :ivar wanted_role: in its spec. Constraints compare this role.
    :ivar state: ready, down, unknown or disconnected.
    :ivar voter: it has a vote in Raft.
    :ivar reachable: the leader reaches it as a manager.
    :ivar raft: its address as a manager; empty for workers.
    :ivar cpus, memory: billionths of a CPU, and bytes.
    :ivar tls: the CA that it trusts, and the issuer of its certificate.
    :ivar version: of `spec`; required for an update.
    """

    id: str
    name: str
    wanted_role: str = "worker"
    state: str = "ready"
    availability: str = "active"
    labels: Mapping[str, str] = field(default_factory=dict)
    address: str = ""
    voter: bool = False
    reachable: bool = False
    leader: bool = False
    raft: str = ""
    os: str = ""
    arch: str = ""
    cpus: int = 0
    memory: int = 0
    engine_version: str = ""
    engine_labels: Mapping[str, str] = field(default_factory=dict)
    tls: Entry = field(default_factory=dict, repr=False, compare=False)
    version: int = field(default=0, compare=False)
    spec: Entry = field(default_factory=dict, repr=False, compare=False)

    @classmethod
    def of(cls, entry: Entry) -> Node:
        spec, status, raft, described = (part(entry, key) for key in ("Spec", "Status", "ManagerStatus", "Description"))
        return cls(
            id=entry.get("ID", ""),
            name=described.get("Hostname", ""),
            wanted_role=spec.get("Role", ""),
            state=status.get("State", "unknown"),
            availability=spec.get("Availability", ""),
            labels=dict(part(spec, "Labels")),
            address=status.get("Addr", ""),
            voter=bool(raft),
            reachable=raft.get("Reachability") == "reachable",
            leader=bool(raft.get("Leader")),
            raft=raft.get("Addr", ""),
            os=part(described, "Platform").get("OS", ""),
            arch=part(described, "Platform").get("Architecture", ""),
            cpus=part(described, "Resources").get("NanoCPUs", 0),
            memory=part(described, "Resources").get("MemoryBytes", 0),
            engine_version=part(described, "Engine").get("EngineVersion", ""),
            engine_labels=part(described, "Engine", "Labels"),
            tls=part(described, "TLSInfo"),
            version=part(entry, "Version").get("Index", 0),
            spec=spec,
        )

    @property
    def host(self) -> str:
        """Inventory name of its host. A node that was joined by hand has only its host name."""
        return self.labels.get(HOST_LABEL) or self.name.partition(".")[0] or self.id

    @property
    def full_host(self) -> str:
        """As `host`, but with the domain in which hosts that were joined by hand may differ."""
        return self.labels.get(HOST_LABEL) or self.name or self.id

    @property
    def role(self) -> Role:
        """A demoted manager keeps its role until it has lost its vote."""
        return Role.MANAGER if self.voter or self.wanted_role == "manager" else Role.WORKER

    @property
    def ready(self) -> bool:
        return self.state == "ready"

    @property
    def unheard(self) -> bool:
        """True if a new leader has no connection to the node yet. The state then changes soon to ready or down."""
        return self.state == "unknown"

    @property
    def down(self) -> bool:
        return self.state == "down"

    @property
    def drained(self) -> bool:
        return self.availability == "drain"

    @property
    def open(self) -> bool:
        """True if it accepts new tasks."""
        return self.ready and self.availability == "active"

    @property
    def keeps_tasks(self) -> bool:
        return self.ready and not self.drained

    def is_of(self, host: str) -> bool:
        return self.host == host

    def meets(self, constraint: Constraint) -> bool:
        """Return True if the node meets a placement constraint. No node meets one with an unknown key."""
        for prefix, labels in ((NODE_LABELS, self.labels), (ENGINE_LABELS, self.engine_labels)):
            if constraint.key.startswith(prefix):
                return constraint.accepts(labels.get(constraint.key.removeprefix(prefix), ""))
        values = {
            "node.id": self.id,
            "node.hostname": self.name,
            "node.ip": self.address,
            "node.role": self.wanted_role,
            "node.platform.os": self.os,
            "node.platform.arch": self.arch,
        }
        return constraint.key in values and constraint.accepts(values[constraint.key])
