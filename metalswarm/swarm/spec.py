"""Spec, result and status of a swarm node, and its labels."""

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, field

from metalswarm.errors import PlanRefused
from metalswarm.model.labels import DRAINED_LABEL, HOST_LABEL, KEYS_LABEL
from metalswarm.model.node import Role
from metalswarm.settings.access import Access
from metalswarm.settings.codec import LOCAL
from metalswarm.settings.sections.swarm import Identity, SwarmSpec
from metalswarm.settings.spec import EngineRule, Fleet, OnStuck


@dataclass(frozen=True)
class NodeSpec:
    """Inputs of `SwarmNode`.

    :ivar labels: node labels. Labels from other sources are not changed.
    :ivar swarm: settings of the swarm; some are used only when it is initialized.
    :ivar peers: more hosts from the inventory that may be managers of the swarm.
    :ivar keep: do not change its engine. Then the swarm's client port needs an earlier setup by Metalswarm.
    :ivar availability: active, pause or drain.
    :ivar on_stuck: setting of its pool at the last update.
    :ivar identity: rotation numbers of the cluster, for access to the host's Consul agent.
    :ivar former: ID of an abandoned swarm; its nodes leave it and join the recorded one.
    :ivar known: the last update left the host in the swarm, so its engine's data must be there.
    :ivar stays: keep the addresses that the node joined with, because the preview has named no change of them.
    """

    host: str
    access: Access
    cluster: str
    role: Role
    swarm: SwarmSpec
    labels: Mapping[str, str] = field(default_factory=dict)
    keep: bool = False
    availability: str = "active"
    on_stuck: OnStuck = OnStuck.WAIT
    identity: Identity = field(default_factory=Identity)
    peers: tuple[str, ...] = field(default=(), metadata=LOCAL)
    former: str | None = field(default=None, metadata=LOCAL)
    known: bool = field(default=False, metadata=LOCAL)
    stays: bool = field(default=False, metadata=LOCAL)

    @classmethod
    def of(cls, fleet: Fleet, host: str) -> NodeSpec:
        """Return the spec of a host in a cluster."""
        wanted = fleet.hosts[host]
        cluster = fleet.clusters[str(wanted.cluster)]
        return cls(
            host=host,
            access=wanted.access,
            cluster=cluster.id,
            role=Role.MANAGER if wanted.is_manager else Role.WORKER,
            swarm=cluster.swarm,
            labels=wanted.labels,
            keep=wanted.engine is EngineRule.KEEP,
            availability=wanted.availability.value,
            on_stuck=wanted.on_stuck or wanted.pool_on_stuck,
            identity=cluster.identity,
        )

    @property
    def advertise(self) -> str:
        """Advertise address of the engine: a network interface or an IP address.

        :raises PlanRefused: the inventory has only a name for the host.
        """
        if self.swarm.interface:
            return self.swarm.interface
        try:
            return str(ipaddress.ip_address(self.access.address))
        except ValueError:
            raise PlanRefused(
                f"its address is a name ({self.access.address}), but a swarm node must advertise an IP address",
                host=self.host,
                next_step=f"set the IP address of {self.host} as `hosts.{self.host}.address` in the inventory; "
                f"or set `clusters.{self.cluster}.swarm.interface` in the stack file",
            ) from None


@dataclass(frozen=True)
class NodeResult:
    """Joined swarm node.

    :ivar swarm: ID of the swarm.
    :ivar node: ID of the node; each join gives a new one.
    :ivar address: node address in the managers' list.
    :ivar endpoint: URL for clients with a certificate; empty on workers.
    """

    swarm: str
    node: str
    role: Role
    address: str
    endpoint: str


WITNESS_FILE = "/var/lib/metalswarm/volume-hosts.json"
"""A member's record of the hosts that had its cluster's volumes. It is removed when the member leaves."""

SILENT = "its engine does not answer"
MEMBER = "member"
"""Result of :meth:`NodeStatus.compare` for a node that is as the settings say."""


@dataclass(frozen=True)
class NodeStatus:
    """Status of a swarm node, from its own engine and from the managers.

    :ivar local: state in its own engine: inactive, pending, active, error or locked; :data:`SILENT` if it is silent.
    :ivar node: node ID, or None.
    :ivar swarm: swarm ID; None if unknown.
    :ivar role: its role, or None.
    :ivar state: ready, down, unknown or disconnected; None if no manager answers or lists it.
    :ivar availability: active, pause or drain; None as for `state`.
    :ivar reachable: the other managers reach it; None for a worker.
    :ivar leader: it leads the managers.
    :ivar moved: how the addresses that it joined with differ from the wanted ones; empty if they do not.
    :ivar differences: settings of the cluster that its swarm does not have.
    :ivar removed: a manager of its swarm answers and does not list it.
    """

    local: str
    node: str | None
    swarm: str | None
    role: Role | None
    state: str | None = None
    availability: str | None = None
    labels: Mapping[str, str] = field(default_factory=dict)
    reachable: bool | None = None
    leader: bool = False
    moved: str = ""
    differences: tuple[str, ...] = ()
    removed: bool = False

    def compare(self, wanted: NodeSpec, node: str | None) -> str:
        """Return :data:`MEMBER`, or how the node differs from the settings.

        :param node: its ID after the last update.
        """
        if self.local != "active" or self.node != node:
            return f"not a member: {self.local}"
        if self.removed:
            return "removed from its swarm"
        if DRAINED_LABEL in self.labels:
            # A host that was put back into its pool would otherwise stay drained.
            return "drained by an unfinished removal"
        if self.role is not None and self.role is not wanted.role:
            return f"{self.role.value}, wanted as {wanted.role.value}"
        if self.moved:
            return f"moved: {self.moved}"
        return self._compare_entry(wanted) if self.availability is not None else MEMBER

    def _compare_entry(self, wanted: NodeSpec) -> str:
        if self.availability != wanted.availability:
            return f"availability {self.availability}, wanted {wanted.availability}"
        labels = merged_labels(self.labels, wanted.labels, wanted.host)
        changed = [key for key in sorted({*labels, *self.labels}) if labels.get(key) != self.labels.get(key)]
        return f"changed labels: {', '.join(changed)}" if changed else MEMBER


def may_displace_tasks(difference: str) -> bool:
    """Return True if the repair of a node's difference from the settings may stop its tasks."""
    return difference.startswith("changed labels") or difference.endswith("wanted drain")


def wanted_labels(wanted: Mapping[str, str], host: str) -> dict[str, str]:
    """Return our labels for the node of `host`."""
    return {**wanted, HOST_LABEL: host, KEYS_LABEL: ",".join(sorted(wanted))}


def merged_labels(found: Mapping[str, str], wanted: Mapping[str, str], host: str) -> dict[str, str]:
    """Return all labels for the node: those of Metalswarm as wanted, all others as found."""
    ours_before = {*found.get(KEYS_LABEL, "").split(","), HOST_LABEL, DRAINED_LABEL, KEYS_LABEL}
    others = {key: value for key, value in found.items() if key not in ours_before}
    return {**others, **wanted_labels(wanted, host)}
