"""Status, record and key changes of a container manager's ring."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from metalswarm.cluster.rollout_state.slots import FailedHosts
from metalswarm.consul.api import ConsulApi
from metalswarm.consul.connect import leader_api, reachable_hosts
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.host.connection import connect
from metalswarm.parallel import in_parallel
from metalswarm.pki.secrets import fingerprint
from metalswarm.ssh.session import Ssh
from metalswarm.stackengine.api import ManagerApi, observe_settings, open_api, read_key, require_stackengine
from metalswarm.stackengine.driver import RingNode
from metalswarm.stackengine.spec import ManagerNodeSpec
from metalswarm.wait import LOOK_SECONDS, Deadline, Pending, wait_until

START_RING = "run `pulumi up --refresh`, which starts the container managers that have stopped"
"""Next step after a wait for members of a ring."""


# Time limit for asking one ring member, in seconds.
_LOOK_SECONDS = 8.0


def wanted_admins(ctx: Context, cluster: str) -> list[str]:
    """Return the ring members from the settings that are neither on hold nor lost. Empty for a removed cluster."""
    spec = ctx.fleet.clusters.get(cluster)
    return reachable_hosts(ctx, sorted(spec.container_managers)) if spec is not None else []


@contextmanager
def node_api(ctx: Context, host: str, key: str, *, deadline: Deadline) -> Iterator[ManagerApi]:
    ssh = ctx.ssh.connect(ctx.access(host), deadline=deadline)
    with open_api(ssh, key) as api:
        yield api


def observe_ring(
    ctx: Context, names: Collection[str], key: str, *, deadline: Deadline
) -> tuple[dict[str, tuple[RingNode, ...]], list[str]]:
    """Ask each host for the nodes that it knows.

    :returns: node lists of the ring members that answer, by name, and the failures of the other hosts.
    """
    ring: dict[str, tuple[RingNode, ...]] = {}
    failures: list[str] = []
    for name in names:
        try:
            with node_api(ctx, name, key, deadline=deadline.look(_LOOK_SECONDS)) as api:
                nodes = api.nodes()
        except (HostError, ClusterError) as error:
            failures.append(f"{name}: {error.what}" + (f" ({error.seen})" if error.seen else ""))
            continue
        if any(node.name == name and node.admin for node in nodes):
            ring[name] = nodes
        else:
            failures.append(f"{name}: not in a ring yet")
    return ring, failures


class RingRecord:
    """Record of the ring members in Consul: one key for each member, with its address."""

    def __init__(self, api: ConsulApi, cluster: str) -> None:
        self._api = api
        self._folder = f"metalswarm/{cluster}/ring/"

    def read(self) -> frozenset[str]:
        """Return the names of the recorded ring members."""
        keys = self._api.get(f"kv/{self._folder}", keys="", consistent="") or []
        return frozenset(str(key).removeprefix(self._folder) for key in keys)

    def add(self, host: str, address: str) -> None:
        self._api.put(f"kv/{self._folder}{host}", address.encode())

    def remove(self, host: str) -> None:
        self._api.delete(f"kv/{self._folder}{host}")


@contextmanager
def open_ring_record(ctx: Context, cluster: str) -> Iterator[RingRecord]:
    """Open the ring record of a cluster.

    :raises ClusterError: no Consul server knows a leader within the deadline `consul`.
    """
    spec = MemberSpec.asking(ctx.fleet, cluster)
    with leader_api(ctx, spec, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul)) as api:
        yield RingRecord(api, cluster)


@dataclass(frozen=True)
class ManagerNodeStatus:
    """Status that a node reports about itself.

    :ivar installed: its configuration is on the host.
    :ivar version: empty if the node does not serve.
    :ivar ring: names of the ring members that the node sees as active, sorted.
    :ivar registered: the node lists itself as active.
    """

    host: str
    installed: bool
    version: str = ""
    admin: bool = False
    registered: bool = False
    ring: tuple[str, ...] = ()


def observe_manager_node(ctx: Context, spec: ManagerNodeSpec) -> ManagerNodeStatus:
    """Read the status from the node itself. A stopped node gives a status, not an error.

    :raises HostError: the host cannot be reached.
    """
    require_stackengine(spec.driver)
    ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(LOOK_SECONDS))
    running = observe_settings(ssh)
    if running is None:
        return ManagerNodeStatus(spec.host, installed=False)
    try:
        with open_api(ssh, ctx.credentials.manager_key(spec.key)) as api:
            version, nodes = api.version(), api.nodes()
    except ClusterError:
        return ManagerNodeStatus(spec.host, installed=True, admin=running.admin)
    return ManagerNodeStatus(
        host=spec.host,
        installed=True,
        version=version,
        admin=running.admin,
        registered=any(node.name == spec.host and node.active for node in nodes),
        ring=tuple(sorted(node.name for node in nodes if node.admin and node.active)),
    )


def read_nodes(ctx: Context, cluster: str) -> dict[str, RingNode]:
    """Return all nodes by name, from the first ring member that answers. Empty without a wanted ring member.

    :raises ClusterError, HostError: none answers; the error of the first one.
    """
    manager = ctx.fleet.clusters[cluster].manager
    require_stackengine(manager.driver)
    key = ctx.credentials.manager_key(manager.key)
    failed: ClusterError | HostError | None = None
    for name in wanted_admins(ctx, cluster):
        try:
            with node_api(ctx, name, key, deadline=ctx.run.deadline(LOOK_SECONDS)) as api:
                return {node.name: node for node in api.nodes()}
        except (ClusterError, HostError) as error:
            failed = failed or error
    if failed is not None:
        raise failed
    return {}


def wait_formed(ctx: Context, cluster: str) -> tuple[str, ...]:
    """Wait until every wanted ring member sees all others as active, and return their names.

    Ring members on hold are ignored. A driver without nodes has none.

    :raises ClusterError: not within the deadline `manager` for each, or a missing ring member has failed.
    """
    manager = ctx.fleet.clusters[cluster].manager
    if not manager.driver.on_hosts:
        return ()
    require_stackengine(manager.driver)
    key = ctx.credentials.manager_key(manager.key)
    wanted = wanted_admins(ctx, cluster)
    # The ring members start one after the other.
    deadline = ctx.run.deadline(ctx.fleet.deadlines.manager * len(wanted))
    failures = FailedHosts(f"the ring of {cluster}", ctx.slots, ctx.run.clock)

    def probe() -> tuple[str, ...] | Pending:
        ring, missing = observe_ring(ctx, wanted, key, deadline=deadline)
        failures.among(name for name in wanted if name not in ring)
        for name, nodes in ring.items():
            active = {node.name for node in nodes if node.admin and node.active}
            missing += [f"{name} does not see {other}" for other in wanted if other not in active]
        return Pending("; ".join(missing)) if missing else tuple(wanted)

    return wait_until(
        f"the ring of {cluster} is formed",
        probe,
        deadline=deadline,
        tried=[f"the node lists of {', '.join(wanted)}"],
        next_step=START_RING,
    )


# Key that this process entered last, by ring. Every node calls rekey(), and only the first call has to act.
_moved: dict[tuple[str, str], str] = {}


def needs_rekey(ssh: Ssh, key: str) -> bool:
    """Return True if the host's node has another key."""
    found = read_key(ssh)
    return found is not None and found != key.strip()


def rekey(ctx: Context, spec: ManagerNodeSpec, key: str) -> None:
    """Make every running node accept `key`, then use it, without restarts.

    The caller must hold the ring's cluster lock. Stopped nodes get the key in their own next update.

    :raises ClusterError: an active node did not accept the key within the deadline `manager`.
    """
    ring = (ctx.fleet.owner, spec.cluster)
    if _moved.get(ring) == fingerprint(key):
        return
    deadline = ctx.run.deadline(ctx.fleet.deadlines.manager)
    hosts = reachable_hosts(ctx, sorted(ctx.fleet.clusters[spec.cluster].hosts))
    move = _Move(ctx, key)

    def accepted() -> bool | Pending:
        accepting = move.enter(hosts, use=False)
        missing = sorted(move.active - accepting)
        return Pending(f"active without the new key: {', '.join(missing)} ({move.failures})") if missing else True

    wait_until(
        f"every running container manager of {spec.cluster} accepts the new key",
        accepted,
        deadline=deadline,
        next_step=f"{START_RING}. The old key still works",
        host=spec.host,
    )
    ctx.run.progress(f"{spec.host}: every running container manager of {spec.cluster} accepts the new key")
    move.enter(hosts, use=True)
    _moved[ring] = fingerprint(key)


class _Move:
    """Key change on all nodes of a ring.

    :ivar active: names of the nodes that were active in the last round.
    """

    def __init__(self, ctx: Context, key: str) -> None:
        self._ctx = ctx
        self._key = key
        self._failures: dict[str, str] = {}
        self.active: frozenset[str] = frozenset()

    @property
    def failures(self) -> str:
        return "; ".join(f"{host}: {failure}" for host, failure in sorted(self._failures.items()))

    def enter(self, hosts: Collection[str], *, use: bool) -> set[str]:
        """Enter the key on each host with a running node. Return the hosts that accepted it."""
        accepted: set[str] = set()
        active: set[str] = set()
        self._failures = {}

        def one(host: str) -> None:
            try:
                nodes = _enter_key(connect(self._ctx, host, _LOOK_SECONDS), self._key, use=use)
            except (HostError, ClusterError) as error:
                self._failures[host] = error.what
                return
            accepted.add(host)
            active.update(node.name for node in nodes if node.active)

        in_parallel(one, hosts, limit=16)
        self.active = frozenset(active)
        return accepted


def _enter_key(ssh: Ssh, key: str, *, use: bool) -> tuple[RingNode, ...]:
    """Enter the key, and return the node's list. Log in with the new key, then with the one in the configuration.

    A node that restarted after the key change accepts only the new key.
    """

    def enter(login: str) -> tuple[RingNode, ...]:
        with open_api(ssh, login) as api:
            api.enter(key, use=use)
            return api.nodes()

    own = read_key(ssh)
    try:
        return enter(key)
    except ClusterError:
        if own is None or own == key.strip():
            raise
    return enter(own)
