"""Removal of a host from its swarm, alive or dead."""

import itertools
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass

from metalswarm.actions import Action, Verb
from metalswarm.advice import by_bmc, on_host, quorum_lost
from metalswarm.cluster.quorum import Rule, waives
from metalswarm.cluster.verdict import Wait
from metalswarm.context import Context, FencedHost
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.docker.config import remove_swarm_port
from metalswarm.docker.data import stranded_volumes
from metalswarm.errors import Cancelled, ClusterError, MetalError, PlanRefused
from metalswarm.host.service import observe_unit
from metalswarm.locks import between_releases, cluster_lock, timeout
from metalswarm.machine.fencing import connect_or_fence
from metalswarm.model.node import Node, Role
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.image_supply.prefetch import images_before_drain
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.membership.drain import await_failed, await_parting, take_work
from metalswarm.swarm.membership.engine import leave
from metalswarm.swarm.membership.gates import before_demotion
from metalswarm.swarm.membership.nodes import await_down, demote, remove
from metalswarm.swarm.plan import BirthRecord, LeaveAct, LeaveState, LeaveStep, LocalState, plan_leave
from metalswarm.swarm.record import ReachedRecord
from metalswarm.swarm.redundancy.guard import ReplicaGuard
from metalswarm.swarm.spec import WITNESS_FILE, NodeSpec
from metalswarm.swarm.state import Local, View, observe_local, observe_view
from metalswarm.swarm.supervision.removal import end_all
from metalswarm.swarm.supervision.scheduled import await_runs_on
from metalswarm.swarm.tasks.placement import is_forced
from metalswarm.wait import Deadline, Pending, wait_until

_DEMOTION = (LeaveAct.DEMOTE, LeaveAct.AWAIT_WORKER)
_Manager = tuple[DockerApi, View] | None


def remove_node(
    ctx: Context,
    spec: NodeSpec,
    record: ReachedRecord | None,
    *,
    destroying_cluster: bool = False,
    dead: bool = False,
    abandon_data: bool = False,
    vacate: Callable[[str], None] | None = None,
) -> None:
    """Drain and demote the node, make it leave the swarm, and remove it from the managers' list.

    If the node is not empty at the deadline `drain`, the setting `on_stuck` decides. A manager leaves only if all other
    wanted managers are healthy and the rest keep a majority. Succeeds if the host has already left.

    If the host does not answer within the deadline `evict`, it is fenced, and the managers remove it. A manager that
    may still have power is removed only after the swarm and Consul report it as down.

    :param record: record of the swarm in Consul; None only if the whole cluster with its Consul is gone.
    :param destroying_cluster: skip draining and waiting. The last host also deletes the record.
    :param abandon_data: if it is the last manager, end the swarm and delete its record.
    :param dead: the host is already known to be dead.
    :param vacate: moves the host's volumes. Called with the swarm's ID before the first step, if the swarm stays.
    :raises ClusterError: not in time; has the remaining tasks or the missing condition.
    :raises PlanRefused: a service can run on no other node, and the host leaves for good.
    :raises ImageMissing: another node cannot get the image of a service; the node is not drained.
    """
    if record is None and not destroying_cluster:
        raise ValueError("the record is required unless the whole cluster is destroyed")
    leaver = _Leaver(ctx, spec, record, destroying_cluster, abandon_data)
    if not dead:
        leaver.reach()
        leaver.end_services()
    if vacate is None:
        leaver.leave()
    elif not leaver.leave(until_manager=True):
        vacate(leaver.swarm)  # outside the deadline for leaving, because a copy may take hours
        leaver.leave()


@dataclass
class _Leaver:
    """One call of :func:`remove_node`."""

    ctx: Context
    spec: NodeSpec
    record: ReachedRecord | None
    destroying_cluster: bool
    abandon_data: bool
    ssh: Ssh | None = None
    swarm: str = ""
    engine: bool = False
    proven: bool = True
    emptied: bool = False
    failed: bool = False
    unanswered: Deadline | None = None
    emptying: Deadline | None = None

    def __post_init__(self) -> None:
        spec = self.spec
        self.host = spec.host
        self.managers = ReachableManagers(self.ctx, spec.cluster, host=spec.host, access=spec.access, peers=spec.peers)

    def reach(self) -> None:
        """Connect to the host, or fence it if it does not answer. Any other connection error is raised."""
        found = connect_or_fence(self.ctx, self.spec.access)
        if isinstance(found, FencedHost):
            self.ctx.run.progress(f"{self.host}: {found.how}; the managers remove it")
            self.proven = found.proven
            return
        self.ssh = found
        # Without a running engine the host has left the swarm, or never joined one.
        self.engine = observe_unit(self.ssh, "docker.service").up

    def end_services(self) -> None:
        """End the services of a deleted cluster as their settings ask. Nodes that leave would kill their containers."""
        if not (self.destroying_cluster and self.ssh is not None and self.engine):
            return
        cluster = self.spec.cluster
        try:
            with DockerApi(self.ssh) as api:
                local = observe_local(self.ssh, api)
            if local.state is not LocalState.ACTIVE:
                return
            # Only the managers that this engine knows: those of a deleted cluster are no longer in the settings.
            managers = ReachableManagers(self.ctx, "", host=self.host, access=self.spec.access)
            managers.learn(addresses=local.managers)
            with self.ctx.departures.services(cluster) as first:
                if first:
                    end_all(self.ctx, cluster, managers)
        except Cancelled:
            raise
        except MetalError as error:
            self.ctx.run.progress(f"{cluster}: its services could not be ended first ({error.brief})")

    def leave(self, *, until_manager: bool = False) -> bool:
        """Return True when the host has left.

        :param until_manager: return False as soon as a manager answers, before any step that needs one.
        """
        limits = self.ctx.fleet.deadlines
        whole = limits.swarm if self.destroying_cluster else timeout(self.ctx, self.spec.cluster) + limits.drain
        if self.swarm and not self.destroying_cluster and self.ctx.declared_minimums(self.ctx, self.spec.cluster):
            whole += limits.move  # the successor of its replica may have to copy all data
        deadline = self.ctx.run.deadline(whole)
        left: bool = wait_until(
            f"has left the swarm {self.spec.cluster}",
            lambda: self._step(deadline, until_manager),
            deadline=deadline,
            next_step="run the same command again, which continues. If it fails again, run `metalswarm status`, which "
            "names the cause",
            host=self.host,
            passing=PASSING_ERRORS,
        )
        if left and self.ssh is not None:
            self.ssh.remove(WITNESS_FILE)
            remove_swarm_port(self.ssh, deadline=self.ctx.run.deadline(limits.engine))
        return left

    def _step(self, deadline: Deadline, until_manager: bool) -> bool | Pending:
        """Read the state and do the next steps. Return True if none is left."""
        with self._look() as (api, record, local, found):
            if found and until_manager:
                self.swarm = found[1].swarm
                if local and local.node and found[1].node(local.node) and not self.destroying_cluster:
                    self._prepare_drain(found[0], local.node)  # before a move of volumes stops a service
                return False
            planned = self._plan(record, local, found)
            if isinstance(planned, Pending) or not planned:
                return planned if isinstance(planned, Pending) else self._close(record, found)
            # Only demotions need the cluster lock, so a long drain does not block other hosts. The managers of a
            # destroyed cluster leave in parallel, because a manager without a leader answers slowly.
            if planned[0].act not in _DEMOTION:
                self._carry_out(_head(planned), api, local, found, deadline)
                return Pending("left" if planned[-1] in _head(planned) else "checking before the next step")
        mine = cluster_lock("swarm", self.spec.cluster, host=self.host, deadline=deadline)
        with mine, self._look() as (api, record, local, found):
            again = self._plan(record, local, found)
            if isinstance(again, Pending) or not again:
                return again if isinstance(again, Pending) else self._close(record, found)
            if again[0].act not in _DEMOTION:
                return Pending("the cluster has changed")
            self._carry_out(_head(again), api, local, found, deadline)
            return Pending("demoted")

    def _plan(
        self, record: BirthRecord | None, local: Local | None, found: _Manager
    ) -> tuple[LeaveStep, ...] | Pending:
        view = found[1] if found else None
        recorded = record.swarm if record else None
        if view is None and recorded is not None and not self.destroying_cluster:
            if self.abandon_data and (local is None or local.state is LocalState.INACTIVE):
                self._refuse_stranded()
                return ()
            return self._no_manager(recorded)
        self.unanswered = None
        planned = plan_leave(
            LeaveState(
                dead=self.ssh is None,
                destroying_cluster=self.destroying_cluster,
                state=local.state if local else None,
                node_id=local.node if local else None,
                in_cluster=self._in_cluster(recorded, local),
                listed=view.incarnations_of(self.host) if view else (),
                managers=view.managers if view else (),
                reachable=view.reachable if view else (),
                emptied=self.emptied,
                failed=self.failed,
                proven=self.proven,
                abandon_data=self.abandon_data,
            )
        )
        if isinstance(planned, Wait):
            return Pending(planned.reason)
        if found and local and local.state is LocalState.ACTIVE and _is_becoming(found[1].node(local.node)):
            return Pending("a promotion to manager is in progress")
        if found and any(step.act is LeaveAct.DEMOTE for step in planned):
            node = local.node if local else None
            waits = before_demotion(
                self.ctx, self.spec.cluster, found[1], host=self.host, node=node, asked=found[0].host
            )
            if waits:
                return Pending(waits)
        return planned

    def _refuse_stranded(self) -> None:
        """Refuse to give up the only manager while it has volumes, which move only if its engine runs."""
        if self.ssh and (names := stranded_volumes(self.ssh, self.ctx.fleet.docker.data_root)):
            raise PlanRefused(
                "its Docker Engine does not run, so its volumes cannot move to another host",
                host=self.host,
                seen=f"volumes with data: {', '.join(names)}",
                next_step=f"run {on_host(self.host, 'systemctl start docker')}. To give up this data, set "
                f"`hosts.{self.host}.lost: true` in the inventory",
            )

    def _no_manager(self, swarm: str) -> Pending:
        """Return Pending for the deadline `swarm`, which is long enough for a leader election. Then raise an error."""
        limit = self.ctx.fleet.deadlines.swarm
        self.unanswered = self.unanswered or self.ctx.run.deadline(limit)
        if self.unanswered.passed:
            cluster = self.ctx.fleet.clusters.get(self.spec.cluster)
            raise ClusterError(
                f"no manager of the swarm {swarm} answered for {limit:.0f} s",
                host=self.host,
                seen=self.managers.seen,
                next_step=quorum_lost(cluster.name if cluster else self.spec.cluster),
            )
        return Pending(f"no manager of the swarm {swarm} answers ({self.managers.seen})")

    def _in_cluster(self, recorded: str | None, local: Local | None) -> bool:
        if local is None or local.state is LocalState.INACTIVE:
            return False
        if local.swarm is None:
            # Still joining or in error. Metalswarm sent it to the recorded swarm.
            return True
        if recorded is None:
            # While a cluster is destroyed, its record may be deleted before the last node leaves.
            return self.destroying_cluster
        return local.swarm == recorded

    def _carry_out(
        self, steps: tuple[LeaveStep, ...], api: DockerApi | None, local: Local | None, found: _Manager, whole: Deadline
    ) -> None:
        limits, run = self.ctx.fleet.deadlines, self.ctx.run
        if local is not None:
            self.managers.learn(addresses=local.managers)
        run.record(Action(Verb.LEAVE, self.host))
        for step in steps:
            run.progress(f"{self.host}: {step.act}" + (f" (node {step.node})" if step.node else ""))
            if step.act is LeaveAct.LEAVE:
                assert api is not None
                assert self.ssh is not None
                leave(self.ssh, api, deadline=whole.within(limits.engine))
                continue
            assert found is not None
            assert step.node is not None
            manager, node = found[0], step.node
            if step.act is LeaveAct.DEMOTE:
                limit = whole.within(limits.swarm)
                demote(manager, observe_view(manager), node, deadline=limit, host=self.host)
            elif step.act is LeaveAct.AWAIT_WORKER:
                self._await_worker(api, deadline=whole.within(limits.swarm))
            elif step.act is LeaveAct.DRAIN:
                self._prepare_drain(manager, node)
                await_runs_on(self.ctx, self.spec.cluster, manager, node)
                # A release would undo the placing of its replicas, and take their end for a failure of its version.
                with between_releases(self.ctx, self.spec.cluster, self.host) if self.engine else nullcontext():
                    self.emptying = self.emptying or run.deadline(limits.drain)
                    take_work(self.ctx, self.spec, manager, node, deadline=self.emptying)
            elif step.act is LeaveAct.AWAIT_EMPTY:
                # The manager may leave meanwhile. Then the next step asks another one, with the time that is left.
                self.emptying = self.emptying or run.deadline(limits.drain)
                await_parting(self.ctx, self.spec, manager, api, node, deadline=self.emptying)
                self.emptied = True
            elif step.act is LeaveAct.AWAIT_FAILED:
                await_failed(self.ctx, self.record, self.host)
                self.failed = True
            elif step.act is LeaveAct.AWAIT_DOWN:
                await_down(
                    manager,
                    node,
                    deadline=run.deadline(limits.down),
                    host=self.host,
                    next_step="switch the host off, because the swarm still reaches it. If another machine has its "
                    f"host name, rename that machine. {by_bmc(self.host, console=False, power='off')}",
                )
            else:
                remove(manager, node, deadline=run.deadline(limits.down), host=self.host)

    def _prepare_drain(self, manager: DockerApi, node: str) -> None:
        ctx, spec = self.ctx, self.spec
        if not self.engine:  # its tasks have stopped already
            return
        images_before_drain(ctx, spec.cluster, manager, node, host=self.host, on_stuck=spec.on_stuck)
        if not is_forced(ctx.fleet, self.host, spec.cluster, spec.on_stuck):
            ReplicaGuard(ctx, spec.cluster, manager, self.host).await_catch_up()

    def _await_worker(self, api: DockerApi | None, *, deadline: Deadline) -> None:
        assert api is not None
        assert self.ssh is not None
        ssh = self.ssh

        def probe() -> bool | Pending:
            local = observe_local(ssh, api)
            # An engine in error can leave the swarm too.
            done = local.role is Role.WORKER or local.state is LocalState.ERROR
            return done or Pending(" ".join(filter(None, (f"its engine still has the role {local.role}", local.error))))

        wait_until(
            "its engine has the worker role",
            probe,
            deadline=deadline,
            host=self.host,
            passing=PASSING_ERRORS,
        )

    @contextmanager
    def _look(self) -> Iterator[tuple[DockerApi | None, BirthRecord | None, Local | None, _Manager]]:
        """Yield the API of the host's engine, the record, the engine's swarm state, and a manager. Each may be None."""
        record = self._read_record()
        with DockerApi(self.ssh) if self.ssh is not None and self.engine else nullcontext() as api:
            local = observe_local(self.ssh, api) if api is not None and self.ssh is not None else None
            if local is not None:
                self.managers.learn(addresses=local.managers)
            record = record or self._presume_record(local)
            recorded = record.swarm if record else None
            if record is not None:
                self.managers.learn(record.founder)
            if recorded is None or self.destroying_cluster:
                yield api, record, local, None
                return
            with self.managers.open(recorded) as found:
                yield api, record, local, found

    def _presume_record(self, local: Local | None) -> BirthRecord | None:
        """Ask the managers for their swarm, because Consul has no record. Otherwise the host would not be drained.

        :raises ClusterError: the host is in a swarm, and it is unknown whether that is the cluster's.
        """
        cluster = self.ctx.fleet.clusters.get(self.spec.cluster)
        if self.record is None or self.destroying_cluster or cluster is None or waives(cluster.override, Rule.LAST):
            return None
        silent = set(cluster.managers) - {self.host}
        for name, seen in self.managers.locals_of(tuple(one for one in self.managers.names if one in silent)):
            if seen.state is LocalState.ACTIVE and seen.swarm:
                return BirthRecord(name, seen.swarm)
            silent.discard(name)
        if silent and local is not None and local.state is LocalState.ACTIVE:
            raise ClusterError(
                f"is not removed: it is unknown whether its swarm belongs to {cluster.name}",
                host=self.host,
                seen=f"Consul has no record of the swarm, and Docker does not answer on {', '.join(sorted(silent))}",
                next_step="run `metalswarm status`, which has the cure for the managers",
            )
        return None

    def _read_record(self) -> BirthRecord | None:
        try:
            return self.record.read() if self.record else None
        except Cancelled:
            raise
        except MetalError as error:
            if not self.destroying_cluster:
                raise
            # Consul is destroyed with the swarm and may have lost its quorum.
            self.ctx.run.progress(f"{self.host}: cannot read the swarm's record in Consul ({error.what})")
            return None

    def _close(self, record: BirthRecord | None, found: _Manager) -> bool:
        """Delete the record of a swarm that has ended.

        It has ended if the last node of a destroyed cluster left, or if its last manager was abandoned.
        """
        if self.abandon_data and found is None and record is not None and self.record is not None:
            # Other hosts of the old swarm then find the record of the new one and join it.
            self.record.forget(replacing=record)
            return True
        if not self.destroying_cluster or record is None or self.record is None:
            return True
        others = tuple(name for name in self.managers.names if self.ctx.fencing.known(name) is None)
        if not any(_is_in(local, record.swarm) for _, local in self.managers.locals_of(others)):
            try:
                self.record.forget(replacing=record)
            except Cancelled:
                raise
            except MetalError as error:
                self.ctx.run.progress(f"{self.host}: cannot delete the swarm's record in Consul ({error.what})")
        return True


def _head(steps: tuple[LeaveStep, ...]) -> tuple[LeaveStep, ...]:
    """Return the first steps that all need the cluster lock, or that all do not."""
    needs = steps[0].act in _DEMOTION
    return tuple(itertools.takewhile(lambda step: (step.act in _DEMOTION) == needs, steps))


def _is_becoming(node: Node | None) -> bool:
    return node is not None and node.role is Role.MANAGER and not node.voter


def _is_in(local: Local, swarm: str | None) -> bool:
    return local.state is not LocalState.INACTIVE and (local.swarm is None or swarm is None or local.swarm == swarm)


def ensure_removed(
    ctx: Context,
    spec: NodeSpec,
    record: ReachedRecord | None,
    *,
    destroying_cluster: bool,
    dead: bool,
    abandon_data: bool,
    vacate: Callable[[str], None] | None = None,
) -> None:
    """Call :func:`remove_node` for the host at most once in a run."""
    with ctx.departures.lock(spec.host):
        if ctx.departures.has_left(spec.host, spec.cluster):
            return
        remove_node(
            ctx,
            spec,
            record,
            destroying_cluster=destroying_cluster,
            dead=dead,
            abandon_data=abandon_data,
            vacate=vacate,
        )
        ctx.departures.note_left(spec.host, spec.cluster)
