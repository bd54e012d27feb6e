"""Rules for joining and leaving a swarm. Each decision uses only the current state."""

from dataclasses import dataclass
from enum import StrEnum

from metalswarm.advice import on_host, restart_docker
from metalswarm.cluster.quorum import may_remove
from metalswarm.cluster.verdict import Keep, Refuse, Wait
from metalswarm.model.node import Node, Role

# An engine that is in error for longer than this does not recover. Before that it restarts its swarm node itself, first
# after 0.2 s, then with doubled delays (moby, daemon/cluster/noderunner.go).
ERROR_LASTS = 10.0


class LocalState(StrEnum):
    """State in `Swarm.LocalNodeState` of the engine's info."""

    INACTIVE = "inactive"
    PENDING = "pending"
    ACTIVE = "active"
    ERROR = "error"
    LOCKED = "locked"


@dataclass(frozen=True)
class BirthRecord:
    """Record of a cluster's swarm in Consul.

    :ivar founder: host that initializes the swarm.
    :ivar swarm: swarm ID; None until the founder has initialized it.
    """

    founder: str
    swarm: str | None = None


@dataclass(frozen=True)
class JoinState:
    """Input for the decision how a host joins.

    :ivar wanted_managers: managers of the cluster in the settings.
    :ivar cluster_id: ID of the engine's swarm; None if unknown. Workers have it in their node certificate.
    :ivar node_id: node ID of this engine.
    :ivar role: role of this engine; None if it has none or is unknown.
    :ivar record: None if no swarm was ever initialized.
    :ivar managers: IDs of all voters in the recorded swarm; empty if no manager answers.
    :ivar reachable: IDs of the reachable voters.
    :ivar listed: the recorded swarm lists `node_id`; None if no manager answers.
    :ivar stale: old node IDs of this host that the recorded swarm still lists.
    :ivar former: ID of an abandoned swarm.
    :ivar error_seconds: duration of the engine's error state.
    :ivar moved: how the addresses that it joined with differ from the wanted ones; empty if they do not.
    """

    host: str
    wanted: Role
    wanted_managers: tuple[str, ...]
    state: LocalState
    cluster_id: str | None = None
    node_id: str | None = None
    role: Role | None = None
    record: BirthRecord | None = None
    managers: tuple[str, ...] = ()
    reachable: tuple[str, ...] = ()
    listed: bool | None = None
    stale: tuple[str, ...] = ()
    error_seconds: float = 0.0
    former: str | None = None
    moved: str = ""

    @property
    def others(self) -> tuple[str, ...]:
        """Reachable managers except this host."""
        return tuple(manager for manager in self.reachable if manager != self.node_id)


@dataclass(frozen=True)
class Initialise:
    """Claim the record, initialize the swarm, then record its ID.

    :ivar replacing: record that was read. If another host changed it, read the state again.
    """

    reason: str
    replacing: BirthRecord | None


@dataclass(frozen=True)
class Adopt:
    """Record the ID of the swarm that already runs on this host, if the record is still `replacing`."""

    reason: str
    swarm: str
    replacing: BirthRecord | None


@dataclass(frozen=True)
class Join:
    """Remove old node IDs, then join with a current token.

    :ivar prune: old node IDs of this host.
    """

    reason: str
    role: Role
    prune: tuple[str, ...] = ()


@dataclass(frozen=True)
class LeaveThenJoin:
    """Leave by force, remove old node IDs, then join as a new node."""

    reason: str
    role: Role
    prune: tuple[str, ...] = ()


@dataclass(frozen=True)
class Promote:
    """Promotion to manager."""

    reason: str


@dataclass(frozen=True)
class Demote:
    """Demotion to worker."""

    reason: str


JoinMove = Keep | Initialise | Adopt | Join | LeaveThenJoin | Promote | Demote | Wait | Refuse


def decide_join(state: JoinState) -> JoinMove:
    """Decide the next step to make this host a node with its wanted role. Return :class:`Keep` if it is one.

    The record decides which host initializes the swarm. After a swarm ID is recorded, no host initializes another
    swarm.
    """
    if state.state is LocalState.PENDING:
        return _outlasted(state) or Wait("its engine is still joining (pending)")
    if state.state is LocalState.LOCKED:
        return Refuse("its swarm state is locked", _unlock(state))
    if state.state is LocalState.INACTIVE:
        return _enter(state)
    if state.record is None or state.record.swarm is None:
        return _record(state)
    if state.cluster_id is not None and state.cluster_id != state.record.swarm:
        if state.cluster_id == state.former:
            if not state.reachable:
                return Wait(f"no manager of the swarm {state.record.swarm} can be reached")
            return LeaveThenJoin("its swarm was abandoned with its only manager", state.wanted, state.stale)
        return Refuse(
            f"is in another swarm ({state.cluster_id}, wanted {state.record.swarm})",
            _abandon(state),
        )
    if state.state is LocalState.ERROR:
        return _mend(state)
    return _place(state, state.record.swarm)


def _abandon(state: JoinState) -> str:
    """Return the advice for a host in another swarm. Only a manager may hold the last data of that swarm."""
    leave = f"run {on_host(state.host, 'docker swarm leave --force')}"
    if state.role is Role.WORKER:
        return f"{leave}, after which the next update joins it to this cluster"
    return f"remove {state.host} from its pool; or {leave}, which gives up that swarm and its services"


def _unlock(state: JoinState) -> str:
    others = [name for name in state.wanted_managers if name != state.host]
    key = f". {on_host(others[0], 'docker swarm unlock-key --quiet')} shows that key" if others else ""
    return f"log in with `metalswarm ssh {state.host}`, and type the unlock key at `docker swarm unlock`{key}"


def _enter(state: JoinState) -> JoinMove:
    """Decide for an engine in no swarm."""
    record = state.record
    if record is not None and record.swarm is not None:
        if not state.reachable:
            return Wait(f"no manager of the swarm {record.swarm} can be reached")
        return Join(f"joining the swarm {record.swarm} as {state.wanted}", state.wanted, state.stale)
    if state.wanted is not Role.MANAGER:
        return Wait("the swarm is not initialized yet")
    if record is None:
        return Initialise("initializing a new swarm", None)
    if record.founder == state.host:
        return Initialise("initializing the swarm again after an interruption", record)
    if record.founder not in state.wanted_managers:
        return Initialise(f"initializing the swarm instead of {record.founder}, which is no longer a manager", record)
    return Wait(f"{record.founder} is initializing the swarm")


def _record(state: JoinState) -> JoinMove:
    """Decide for an engine in a swarm while no swarm ID is recorded."""
    record = state.record
    if record is not None and record.founder != state.host and record.founder in state.wanted_managers:
        return Wait(f"{record.founder} is initializing the swarm")
    if state.state is LocalState.ERROR:
        return Refuse(
            "its engine is in error, in a swarm without a record",
            f"{restart_docker(state.host)}; or {_abandon(state)}",
        )
    if state.wanted is not Role.MANAGER or state.role is not Role.MANAGER or state.cluster_id is None:
        return Wait("no manager has recorded its swarm yet")
    return Adopt("recording its existing swarm", state.cluster_id, record)


def _mend(state: JoinState) -> JoinMove:
    """Decide for an engine in the recorded swarm that is in error."""
    if state.error_seconds < ERROR_LASTS:
        return Wait("its engine is in error and retries")
    if not state.others:
        return Wait("its engine is in error, and no other manager can be reached")
    own = (state.node_id,) if state.node_id else ()
    if state.node_id in state.managers and not may_remove(state.managers, state.others, own):
        return Wait("its engine is in error, and the other managers have no majority without it")
    return LeaveThenJoin("its engine is in error", state.wanted, own + state.stale)


def _outlasted(state: JoinState) -> JoinMove | None:
    """Make a manager rejoin that was removed while it was off. With its old Raft data it waits for votes forever.

    A node that is still joining is not affected, because the managers list it before it gets its certificate.
    """
    recorded = state.record.swarm if state.record else None
    if state.node_id is None or recorded is None or state.cluster_id != recorded or state.listed is not False:
        return None
    return LeaveThenJoin("the swarm removed it while it was off", state.wanted, state.stale)


def _place(state: JoinState, swarm: str) -> JoinMove:
    """Decide for an active engine that is probably in the recorded swarm."""
    if state.listed is False:
        if state.cluster_id is None:
            return Refuse(
                f"is in a swarm that is not {swarm}",
                _abandon(state),
            )
        return LeaveThenJoin("the swarm no longer lists it", state.wanted, state.stale)
    if state.moved and state.node_id and state.others:
        own = (state.node_id,)
        # Without other managers, the swarm and its data would be lost.
        if may_remove(state.managers, state.reachable, own):
            return LeaveThenJoin(state.moved, state.wanted, own + state.stale)
    if state.role is state.wanted:
        return Keep(f"is {state.wanted} in the swarm {swarm}")
    if not state.reachable or state.node_id is None or state.role is None:
        return Wait(f"no manager of the swarm {swarm} can be reached")
    if state.wanted is Role.MANAGER:
        return Promote("promoting to manager")
    if not may_remove(state.managers, state.reachable, (state.node_id,)):
        return Wait("its demotion would lose the quorum; another manager must be reachable first")
    return Demote("demoting to worker")


@dataclass(frozen=True)
class LeaveState:
    """Input for the steps of a removal.

    :ivar dead: the host does not answer and was fenced.
    :ivar abandon_data: if it is the last manager, the swarm ends with it.
    :ivar destroying_cluster: the whole cluster is destroyed, so no node is drained.
    :ivar state: None for a dead host.
    :ivar node_id: node ID of this engine.
    :ivar in_cluster: the engine is in the recorded swarm, not in another one.
    :ivar listed: every entry with this host's name.
    :ivar managers: IDs of all managers in the recorded swarm; empty if none answers.
    :ivar reachable: IDs of the reachable managers.
    :ivar emptied: this run has already waited for the node's tasks.
    :ivar failed: this run has already waited until Consul reported the dead host as down.
    :ivar proven: the BMC reports power off, or the user marked the host as lost.
    """

    dead: bool
    destroying_cluster: bool
    state: LocalState | None
    node_id: str | None
    in_cluster: bool
    listed: tuple[Node, ...]
    managers: tuple[str, ...]
    reachable: tuple[str, ...]
    emptied: bool = False
    failed: bool = False
    proven: bool = True
    abandon_data: bool = False


class LeaveAct(StrEnum):
    """Kind of step in a removal."""

    DEMOTE = "demote"
    AWAIT_WORKER = "wait for the worker role"
    DRAIN = "drain"
    AWAIT_EMPTY = "wait until empty"
    LEAVE = "leave"  # by force
    AWAIT_DOWN = "wait until down"
    AWAIT_FAILED = "wait until down in Consul"
    REMOVE = "remove"  # by force


@dataclass(frozen=True)
class LeaveStep:
    """Step of a removal. It can be repeated.

    :ivar node: node ID in the managers' list; None for a step on the host's own engine.
    """

    act: LeaveAct
    node: str | None


def plan_leave(state: LeaveState) -> tuple[LeaveStep, ...] | Wait:
    """Return the remaining steps in order, or :class:`Wait`. The result is empty if the host has left.

    After a crash the same call returns the rest. A manager is drained and demoted only while the others keep a
    majority.
    """
    if state.destroying_cluster or (state.abandon_data and state.managers == (state.node_id,)):
        return _dissolve(state)
    if state.listed and not state.reachable:
        return Wait("no manager can be reached to remove it")
    steps: list[LeaveStep] = []
    alive, up = list(state.managers), list(state.reachable)
    # Old entries first: a dead voter among them reduces the majority that the demotion of the live node needs.
    for node in sorted(state.listed, key=lambda node: (node.id == state.node_id, node.id)):
        is_live = node.id == state.node_id and _is_in(state)
        # A node without a vote can be removed, not demoted (swarmkit, manager/controlapi/node.go).
        if node.voter:
            if not may_remove(alive, up, (node.id,)):
                return Wait(_narrow(node.id, alive, up))
            alive = [manager for manager in alive if manager != node.id]
            up = [manager for manager in up if manager != node.id]
        steps += _part(node, state) if is_live else _evict(node, state)
        steps.append(LeaveStep(LeaveAct.REMOVE, node.id))
    if _is_in(state) and not any(step.act is LeaveAct.LEAVE for step in steps):
        steps.append(LeaveStep(LeaveAct.LEAVE, None))
    return tuple(steps)


def _dissolve(state: LeaveState) -> tuple[LeaveStep, ...]:
    return (LeaveStep(LeaveAct.LEAVE, None),) if _is_in(state) else ()


def _is_in(state: LeaveState) -> bool:
    """Return True if the host answers and its engine is in the recorded swarm."""
    return not state.dead and state.in_cluster and state.state not in (None, LocalState.INACTIVE)


def _part(node: Node, state: LeaveState) -> list[LeaveStep]:
    """Return the steps for a live node. It is drained before its demotion, so a stuck drain costs no manager."""
    steps = []
    # The managers list the tasks of a dead or broken node for a day. A drain cannot move them.
    if not (node.down or state.state is LocalState.ERROR or state.emptied):
        steps = [] if node.drained else [LeaveStep(LeaveAct.DRAIN, node.id)]
        steps.append(LeaveStep(LeaveAct.AWAIT_EMPTY, node.id))
    if node.voter:
        steps += [LeaveStep(LeaveAct.DEMOTE, node.id), LeaveStep(LeaveAct.AWAIT_WORKER, node.id)]
    return [*steps, LeaveStep(LeaveAct.LEAVE, None)]


def _evict(node: Node, state: LeaveState) -> list[LeaveStep]:
    """Return the steps for a dead node.

    If its power may be on, a manager keeps its vote until Consul reports it as down.
    """
    down = [] if node.down else [LeaveStep(LeaveAct.AWAIT_DOWN, node.id)]
    if not node.voter:
        return down
    vote = LeaveStep(LeaveAct.DEMOTE, node.id)
    if state.proven or not state.dead:
        return [vote, *down]
    return [*down, *([] if state.failed else [LeaveStep(LeaveAct.AWAIT_FAILED, node.id)]), vote]


def _narrow(node: str, managers: list[str], reachable: list[str]) -> str:
    if set(managers) <= {node}:
        return "it is the last manager; another one must join first"
    return f"its demotion would lose the quorum ({len(reachable)} of {len(managers)} managers reachable)"
