"""Joining a host to its swarm, and changes of its role, labels and availability."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial

from metalswarm.actions import Action, Verb
from metalswarm.advice import on_host, restart_docker
from metalswarm.cluster.quorum import Rule, waives
from metalswarm.cluster.rollout_state.disrupt import Disrupt, at_once
from metalswarm.cluster.verdict import Keep, Refuse, Wait
from metalswarm.consul.register import CHECK_SECONDS, SWARM_CHECK
from metalswarm.consul.stopped import start_stopped
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi, read_data_folder
from metalswarm.docker.config import ensure_swarm_port, has_tls, remove_swarm_port
from metalswarm.docker.data import refuse_lost_membership
from metalswarm.errors import ClusterError, PlanRefused
from metalswarm.locks import cluster_lock, timeout
from metalswarm.model.node import Node, Role
from metalswarm.settings.access import with_port
from metalswarm.swarm.addresses import advertise_address, observe_move
from metalswarm.swarm.image_supply.images import copy_recorded
from metalswarm.swarm.image_supply.prefetch import images_before_drain
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.membership.autolock import unlock
from metalswarm.swarm.membership.engine import await_local, initialise, join, join_addresses, leave
from metalswarm.swarm.membership.gates import before_demotion
from metalswarm.swarm.membership.nodes import ask_role, await_node, change, prune
from metalswarm.swarm.network.ingress import fit_ingress
from metalswarm.swarm.network.mtu import admit_card, first_labels, read_card
from metalswarm.swarm.plan import (
    ERROR_LASTS,
    Adopt,
    BirthRecord,
    Demote,
    Initialise,
    Join,
    JoinMove,
    JoinState,
    LeaveThenJoin,
    LocalState,
    Promote,
    decide_join,
)
from metalswarm.swarm.record import ReachedRecord
from metalswarm.swarm.redundancy.guard import ReplicaGuard
from metalswarm.swarm.spec import NodeResult, NodeSpec, merged_labels
from metalswarm.swarm.state import Local, OwnEngine, View, observe_view
from metalswarm.swarm.supervision.scheduled import await_runs_on
from metalswarm.swarm.supervision.steady import read_returning, read_steady_globals
from metalswarm.swarm.tasks.placement import is_forced
from metalswarm.wait import Deadline, Pending, wait_until

# By default, Swarm starts the successor of a failed task after 5 s.
_RETURN_SECONDS = 15.0


def await_role(own: OwnEngine, manager: DockerApi, node: str, role: Role, *, deadline: Deadline) -> bool:
    """Wait until the managers and the node's certificate confirm its new role.

    Until its restart an engine uses only the manager address that it joined through. If that host is no manager any
    more, a promotion fails. A demotion fails too if the worker certificate takes longer than 30 s.

    :param manager: API of another manager.
    :returns: False if the engine stays in error; then it must leave the swarm and join again.
    :raises ClusterError: not in time.
    Source: swarmkit, node/node.go (runManager, superviseManager); moby, daemon/cluster/noderunner.go.
    """
    host = own.ssh.access.host

    def probe() -> bool | Pending:
        local = own.look()
        if own.error_seconds >= ERROR_LASTS:
            return False
        found = manager.node(node)
        if found is None:
            return Pending(f"not listed by the manager {manager.host}")
        if role is Role.WORKER and found.voter:
            return Pending("it is still a voter")
        if role is Role.MANAGER and not found.reachable:
            return Pending(" ".join(filter(None, ("not yet reachable as a manager", local.error))))
        if local.role is not role:
            return Pending(
                " ".join(
                    filter(None, ("Docker does not report the new role yet; swarm state:", local.state, local.error))
                )
            )
        return True

    return wait_until(
        f"has the role {role}",
        probe,
        deadline=deadline,
        next_step=restart_docker(host),
        host=host,
        passing=PASSING_ERRORS,
    )


_Manager = tuple[DockerApi, View] | None
_Look = tuple[BirthRecord | None, Local, _Manager]
_BeforeEdit = Callable[[str], None] | None


def ensure_node(
    ctx: Context, spec: NodeSpec, record: ReachedRecord, *, disrupt: Disrupt = at_once, before_edit: _BeforeEdit = None
) -> NodeResult:
    """Make the host a ready node of its cluster's swarm, with its role, labels and availability.

    Idempotent, also after a crash. Managers of a cluster are changed one at a time, and workers in parallel. Managers
    also get the swarm's client port. A node whose address changed leaves and joins again, unless `spec.stays` is
    set.

    :param record: record of the swarm in Consul, which decides the host that initializes it.
    :param disrupt: entered before a node with another address leaves.
    :param before_edit: called with the swarm's ID before a node that has labels gets other ones, or is drained.
    :raises HostError: the engine's data is gone.
    :raises ClusterError: not in time; has the missing condition.
    :raises PlanRefused: the host is in another swarm, or its host name is wrong.
    """
    return _Member(ctx, spec, record, before_edit).ensure(disrupt)


@dataclass
class _EditAhead(Exception):
    """Leaves the wait for a node, so that its edit can be prepared."""

    prepare: Callable[[], None]


class _Member:
    """One call of :func:`ensure_node`."""

    def __init__(self, ctx: Context, spec: NodeSpec, record: ReachedRecord, before_edit: _BeforeEdit = None) -> None:
        self.ctx, self.spec, self.record, self.before_edit = ctx, spec, record, before_edit
        self.host = spec.host
        self.ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))
        self.managers = ReachableManagers(ctx, spec.cluster, host=spec.host, access=spec.access, peers=spec.peers)
        self.api = DockerApi(self.ssh)
        self.own = OwnEngine(self.ssh, self.api, ctx.run)
        self.moved = ""
        self.state, self.answered = LocalState.INACTIVE, False

    def ensure(self, disrupt: Disrupt) -> NodeResult:
        with self.api, ExitStack() as stack:
            if self.spec.known:
                refuse_lost_membership(self.ssh, read_data_folder(self.api))
            local = self.own.look()
            if local.state is LocalState.LOCKED and unlock(self.ctx, self.api, local, self.managers):
                local = self.own.look()
            self._check_name(local)
            if local.state is LocalState.ACTIVE and not self.spec.known:
                self._record(Verb.JOIN)  # an existing membership becomes one of this stack
            if local.state is not LocalState.INACTIVE and not self.spec.stays:
                self.moved = observe_move(self.ssh, self.api, self.spec)
            if self.moved and self._joins_again():
                stack.enter_context(disrupt(f"its swarm node {self.moved}"))
            try:
                return self._await_member(local)
            except _EditAhead as ahead:
                prepare = ahead.prepare
            self.before_edit = None
            prepare()  # outside the wait, because it may take longer than the deadline
            return self._await_member(local)

    def _await_member(self, local: Local) -> NodeResult:
        deadline = self._deadline(local)
        return wait_until(
            f"is a {self.spec.role} of the swarm {self.spec.cluster}",
            lambda: self._step(deadline),
            deadline=deadline,
            fail=lambda late, seen: ClusterError(late, seen=seen, next_step=self._advice()),
            host=self.host,
            passing=PASSING_ERRORS,
        )

    def _advice(self) -> str:
        """Return what to do if the host has not joined in time."""
        if self.own.error_seconds or self.state is LocalState.PENDING:
            return restart_docker(self.host)
        if self.state is LocalState.ACTIVE and self.answered:
            return f"run {on_host(self.host, 'systemctl restart consul')}, whose agent reports the port of the swarm"
        return self.managers.next_step

    def _joins_again(self) -> bool:
        with self._look() as (record, local, found):
            return isinstance(decide_join(self._state(record, local, found)), LeaveThenJoin)

    def _deadline(self, local: Local) -> Deadline:
        """Return the deadline. It includes waiting for other managers, which may have to be installed first."""
        if local.role is Role.MANAGER and self.spec.role is Role.WORKER:
            return self.ctx.run.deadline(timeout(self.ctx, self.spec.cluster))
        cluster = self.ctx.fleet.clusters.get(self.spec.cluster)
        count = len(cluster.managers) if cluster and self.spec.role is Role.MANAGER else 1
        return self.ctx.run.deadline(self.ctx.fleet.deadlines.swarm * max(1, count))

    def _check_name(self, local: Local) -> None:
        if local.name.partition(".")[0] != self.host:
            rename = f"hostnamectl set-hostname {self.host} && systemctl restart docker"
            raise PlanRefused(
                f"its host name is {local.name}, but must match the inventory",
                host=self.host,
                next_step=f"run {on_host(self.host, rename)}; or correct the name in the inventory",
            )

    def _step(self, deadline: Deadline) -> NodeResult | Pending:
        """Read the state and make one change. Return the result if no change is left."""
        with self._look() as (record, local, found):
            move = decide_join(self._state(record, local, found))
            if isinstance(move, Keep):
                return self._settle(local, found, deadline)
            if isinstance(move, Wait):
                return Pending(move.reason if found else f"{move.reason} ({self.managers.seen})")
            if isinstance(move, Refuse):
                raise PlanRefused(move.reason, host=self.host, next_step=move.next_step)
            if not self._needs_lock(move):
                return self._carry_out(move, local, found, deadline)
        with cluster_lock("swarm", self.spec.cluster, host=self.host, deadline=deadline):
            with self._look() as (record, local, found):
                # Decide again, because other hosts changed the cluster while this one waited for the lock.
                again = decide_join(self._state(record, local, found))
                if type(again) is not type(move):
                    return Pending(f"the cluster has changed: {again.reason}")
                done = self._carry_out(again, local, found, deadline)
            if not self.own.error_seconds:
                return done
            with self._look() as (record, local, found):
                # Repair a failed change of role while holding the same lock.
                mend = decide_join(self._state(record, local, found))
                return self._carry_out(mend, local, found, deadline) if isinstance(mend, LeaveThenJoin) else done

    @contextmanager
    def _look(self) -> Iterator[_Look]:
        """Yield the record, the engine's swarm state, and a reachable manager of the recorded swarm or None."""
        record = self.record.read()
        local = self.own.look()
        self.state, self.answered = local.state, False
        self.managers.learn(addresses=local.managers)
        if record is None or record.swarm is None:
            yield record, local, None
            return
        self.managers.learn(record.founder)
        with self.managers.open(record.swarm) as found:
            self.answered = found is not None
            yield record, local, found

    def _state(self, record: BirthRecord | None, local: Local, found: _Manager) -> JoinState:
        view = found[1] if found else None
        cluster = self.ctx.fleet.clusters.get(self.spec.cluster)
        return JoinState(
            host=self.host,
            wanted=self.spec.role,
            wanted_managers=cluster.managers if cluster else (),
            state=local.state,
            cluster_id=local.swarm,
            node_id=local.node,
            role=local.role,
            record=record,
            managers=view.managers if view else (),
            reachable=view.reachable if view else (),
            listed=view.node(local.node) is not None if view and local.node else None,
            stale=_stale(view, self.host, local) if view else (),
            error_seconds=self.own.error_seconds,
            former=self.spec.former,
            # The other managers are asked through another host, because this one leaves.
            moved=self.moved if found and found[0].host != self.host else "",
        )

    def _needs_lock(self, move: JoinMove) -> bool:
        return self.spec.role is Role.MANAGER or not isinstance(move, Join) or bool(move.prune)

    def _carry_out(
        self,
        move: JoinMove,
        local: Local,
        found: _Manager,
        deadline: Deadline,
    ) -> Pending:
        if isinstance(move, Demote) and found is not None:
            cluster, asked = self.spec.cluster, found[0].host
            if waits := before_demotion(self.ctx, cluster, found[1], host=self.host, node=local.node, asked=asked):
                return Pending(waits)
        self.ctx.run.progress(f"{self.host}: {move.reason}")
        if isinstance(move, Initialise):
            return self._initialise(move, deadline)
        if isinstance(move, Adopt):
            done = self.record.complete(self.host, move.swarm, replacing=move.replacing)
            return Pending("swarm recorded" if done else "another host changed the record")
        if found is None:
            return Pending(self.managers.seen)
        manager, view = found
        if isinstance(move, Join):
            self._admit_card(manager, deadline)
            self._prune(manager, move.prune, deadline)
            return self._join(manager, view, deadline)
        if isinstance(move, LeaveThenJoin):
            self._record(Verb.LEAVE)
            leave(self.ssh, self.api, deadline=deadline.within(self.ctx.fleet.deadlines.engine))
            self._prune(manager, move.prune, deadline, left=local.node)
            return self._join(manager, observe_view(manager), deadline)
        assert local.node is not None
        assert isinstance(move, Promote | Demote)
        self._ask_role(manager, local.node, Verb.PROMOTE if isinstance(move, Promote) else Verb.DEMOTE)
        limit = deadline.within(self.ctx.fleet.deadlines.swarm)
        changed = await_role(self.own, manager, local.node, self.spec.role, deadline=limit)
        return Pending(f"became {self.spec.role}" if changed else "its engine is in error after the change of role")

    def _ask_role(self, manager: DockerApi, node: str, verb: Verb) -> None:
        """Request the new role, after the services that are constrained to the old role can do without the node."""
        ctx, role = self.ctx, self.spec.role

        def write() -> None:
            self._record(verb)
            ask_role(manager, node, role, deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm), host=self.host)

        guard = ReplicaGuard.for_change(
            ctx, self.spec.cluster, manager, node, lambda now: replace(now, wanted_role=role)
        )
        guard.carry_out(write, is_forced=self._is_forced)

    @property
    def _detects_mtu(self) -> bool:
        cluster = self.ctx.fleet.clusters.get(self.spec.cluster)
        return cluster is not None and cluster.swarm.mtu is None

    def _admit_card(self, manager: DockerApi, deadline: Deadline) -> None:
        if self._detects_mtu:
            name = self.ctx.fleet.clusters[self.spec.cluster].name
            admit_card(self.ssh, manager, advertise_address(self.ctx, self.spec), cluster=name, deadline=deadline)

    def _record(self, verb: Verb) -> None:
        self.ctx.run.record(Action(verb, self.host))

    def _unrecorded(self) -> str | None:
        """Return another manager of a swarm that has no record yet, after the old swarm was abandoned."""
        cluster = self.ctx.fleet.clusters.get(self.spec.cluster)
        if cluster is None or not waives(cluster.override, Rule.LAST):
            return None
        others = self.managers.locals_of(tuple(name for name in cluster.managers if name != self.host))
        return next((name for name, local in others if local.role is Role.MANAGER), None)

    def _initialise(self, move: Initialise, deadline: Deadline) -> Pending:
        other = self._unrecorded()
        if other is not None:
            return Pending(f"{other} must record its swarm first")
        claimed = move.replacing
        if claimed is None or claimed.founder != self.host:
            if not self.record.claim(self.host, replacing=claimed):
                return Pending("another host initializes the swarm")
            claimed = BirthRecord(self.host)
        self._record(Verb.JOIN)
        advertised = advertise_address(self.ctx, self.spec)
        labels = first_labels(read_card(self.ssh, advertised)) if self._detects_mtu else {}
        initialise(self.api, self.spec, advertised, labels)
        what = "has initialized its swarm"
        born = await_local(self.ssh, self.api, what, lambda local: local.swarm, deadline=deadline)
        if not self.record.complete(self.host, born, replacing=claimed):
            return Pending("another host took over the initialization")
        return Pending(f"initialized the swarm {born}", advanced=True)

    def _join(self, manager: DockerApi, view: View, deadline: Deadline) -> Pending:
        cluster = self.ctx.fleet.clusters.get(self.spec.cluster)
        lasting = cluster.managers if cluster else ()
        if self.host not in self.ctx.slots.global_services:
            self.ctx.slots.global_services[self.host] = read_steady_globals(manager)
        self._record(Verb.JOIN)
        join(self.api, self.spec, manager, view, advertise_address(self.ctx, self.spec), lasting=lasting)
        self.moved = ""
        node = await_local(
            self.ssh,
            self.api,
            "is in the swarm",
            lambda local: local.node if local.role else None,
            deadline=deadline,
            managers=join_addresses(view, lasting),
        )
        self._await_healthy(manager, node, deadline)
        return Pending("joined", advanced=True)

    def _settle(self, local: Local, found: _Manager, deadline: Deadline) -> NodeResult | Pending:
        """Apply labels, availability and the client port to a joined node, and remove its old entries."""
        if found is None or local.node is None or local.swarm is None:
            return Pending(f"no manager of its swarm answers ({self.managers.seen})")
        manager, view = found
        node = self._await_healthy(manager, local.node, deadline)
        stale = _stale(view, self.host, local)
        if stale:
            with cluster_lock("swarm", self.spec.cluster, host=self.host, deadline=deadline):
                self._prune(manager, stale, deadline)
        if self._detects_mtu and not self.spec.known:
            fit_ingress(self.ctx, manager, self.spec.cluster, host=self.host, deadline=deadline)
        copy_recorded(self.ctx, self.ssh, self.api, view, self.record.images())
        if self.before_edit and (self._changes_labels(node) or self._drains(node)):
            raise _EditAhead(partial(self.before_edit, local.swarm))
        self._apply(manager, node)
        endpoint = ""
        port = self.ctx.run.deadline(self.ctx.fleet.deadlines.engine)
        # A kept engine has our TLS port only if Metalswarm configured it before.
        if self.spec.role is Role.MANAGER and (not self.spec.keep or has_tls(self.ssh)):
            ensure_swarm_port(self.ssh, self.spec.swarm.port, deadline=port)
            endpoint = f"tcp://{with_port(self.spec.access.own_address, self.spec.swarm.port)}"
        else:
            remove_swarm_port(self.ssh, deadline=port)
        if not self._passes_consul_check():
            start_stopped(self.ctx, self.ssh)
            return Pending("Consul reports it as down, or does not list its swarm port")
        if self.spec.known:
            self._await_returning(manager, node.id)
        return NodeResult(local.swarm, node.id, self.spec.role, node.address, endpoint)

    def _await_returning(self, manager: DockerApi, node: str) -> None:
        """Give Swarm the time to replace the tasks that ended with the engine. A slow service is no fault of a node."""
        patience = self.ctx.run.deadline(_RETURN_SECONDS)

        def probe() -> bool | Pending:
            names = ", ".join(read_returning(manager, node))
            if names and patience.remaining > 0:
                return Pending(f"Swarm is replacing tasks of {names}")
            if names:
                self.ctx.run.progress(f"{self.host}: going on while tasks of {names} still start")
            return True

        deadline = self.ctx.run.deadline(_RETURN_SECONDS + self.ctx.fleet.deadlines.swarm)
        try:
            wait_until("its tasks run again", probe, deadline=deadline, host=self.host)
        except PASSING_ERRORS as error:
            self.ctx.run.progress(f"{self.host}: going on without a look at its tasks: {error.what}")

    def _changes_labels(self, node: Node) -> bool:
        return bool(node.labels) and merged_labels(node.labels, self.spec.labels, self.host) != node.labels

    def _drains(self, node: Node) -> bool:
        return self.spec.availability == "drain" and node.availability != "drain"

    def _apply(self, manager: DockerApi, node: Node) -> None:
        """Give the node its labels and availability, after the services that it loses can do without it."""
        ctx, cluster = self.ctx, self.spec.cluster
        labels = merged_labels(node.labels, self.spec.labels, self.host)

        def write() -> None:
            # The steps before may have taken longer than the rest of the time.
            wanted = {"Labels": dict(labels), "Availability": self.spec.availability}
            change(manager, node.id, wanted, deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm), host=self.host)

        if self._drains(node):
            images_before_drain(ctx, cluster, manager, node.id, host=self.host)
            await_runs_on(ctx, cluster, manager, node.id)
            ReplicaGuard(ctx, cluster, manager, self.host).carry_out(write, is_forced=self._is_forced)
        elif self._changes_labels(node):
            images_before_drain(ctx, cluster, manager, node.id, host=self.host, labels=labels)
            guard = ReplicaGuard.for_change(ctx, cluster, manager, node.id, lambda now: replace(now, labels=labels))
            guard.carry_out(write, is_forced=self._is_forced)
        else:
            write()

    @property
    def _is_forced(self) -> bool:
        return is_forced(self.ctx.fleet, self.host, self.spec.cluster, self.spec.on_stuck)

    def _passes_consul_check(self) -> bool:
        """Wait for the agent's next check of the swarm port, because its last one may be older than the join."""

        def probe() -> bool | Pending:
            if not self.spec.known:  # on an older agent, this could end somebody's `consul maint`
                self.record.publish_checks()
            state = self.record.checks(self.host).get(SWARM_CHECK, "missing")
            return state == "passing" or Pending(f"its check {SWARM_CHECK} is {state}", last=False)

        deadline = self.ctx.run.deadline(CHECK_SECONDS + 1)
        return wait_until(
            "Consul reaches its swarm port", probe, deadline=deadline, interval=0.25, soon=False, host=self.host
        )

    def _prune(
        self, manager: DockerApi, nodes: tuple[str, ...], deadline: Deadline, *, left: str | None = None
    ) -> None:
        limit = deadline.within(self.ctx.fleet.deadlines.down)
        for node in nodes:
            prune(manager, node, left=node == left, deadline=limit, host=self.host)

    def _await_healthy(self, manager: DockerApi, node: str, deadline: Deadline) -> Node:
        def missing(found: Node) -> str | None:
            if not found.ready:
                return f"the managers report it as {found.state}"
            if self.spec.role is Role.MANAGER and not found.reachable:
                return "not yet reachable as a manager"
            return None

        return await_node(manager, node, "healthy in the managers' list", missing, deadline=deadline, host=self.host)


def _stale(view: View, host: str, local: Local) -> tuple[str, ...]:
    return tuple(node.id for node in view.incarnations_of(host) if node.id != local.node)
