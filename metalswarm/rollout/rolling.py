"""Rolling changes: wait for a slot, drain the host, change it, wait until it is healthy, and reactivate it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

from metalswarm.actions import Action, Verb
from metalswarm.advice import restart_docker
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineSilent, EngineUnready
from metalswarm.errors import Cancelled, ClusterError, MetalError
from metalswarm.rollout.check import Unhealthy, await_container, await_restarts, await_tasks, may_collect_logs
from metalswarm.rollout.handover import hand_over
from metalswarm.rollout.health import NodeHealth
from metalswarm.rollout.note import DrainNote, read_drain, write_drain
from metalswarm.rollout.plan import edits_of
from metalswarm.rollout.slots import await_slot, read_neighbours
from metalswarm.rollout.state.disrupt import DRAINED_NOTE, Disrupt
from metalswarm.rollout.state.slots import Neighbours, slot_of
from metalswarm.rollout.state.trials import Layer
from metalswarm.settings.access import Access
from metalswarm.settings.spec import OnStuck
from metalswarm.swarm.autolock import remember_key
from metalswarm.swarm.drain import (
    WorkLeft,
    await_empty,
    await_whole,
    drain_replaced,
    services_whole_on,
)
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.nodes import set_availability
from metalswarm.swarm.placement import stuck_policy
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.returning import is_global
from metalswarm.swarm.state import View
from metalswarm.swarm.steady import read_steady
from metalswarm.volumes.guard import before_drain
from metalswarm.wait import Pending, wait_until

__all__ = ["Layer", "await_host", "check_joined", "check_reinstalled", "rolling"]

# Time in which the operations on other managers of an update begin.
_BEGIN_SECONDS = 5.0
# Time in which a manager begins its reinstallation, unless it waits for another host.
_VOTER_SECONDS = 30.0
# A swarm elects a new leader within seconds. After this time it counts as leaderless.
_ELECTION_SECONDS = 30.0
# Time for a busy engine to answer.
_HUNG_SECONDS = 30.0
# Layers whose changes one health check covers. A reinstalled host is checked when it is complete.
_IN_PLACE = tuple(layer for layer in Layer if layer is not Layer.INSTALL)


def await_host(ctx: Context, host: str, reinstalled: Collection[str] = ()) -> None:
    """Take the rollout slot of a host that will be reinstalled. It is released when the new system is complete.

    :param reinstalled: all hosts that this update reinstalls.
    :raises WaveStopped: an earlier host is not healthy.
    :raises ClusterError: no free slot in time.
    """
    slot = slot_of(ctx.fleet, host)
    if slot is None:
        return
    cluster = ctx.fleet.hosts[host].cluster
    managers = ReachableManagers(ctx, cluster) if cluster else None
    # A worker may need the voters to join again. They cannot wait for its trial, so the trial is left to them.
    mates = ctx.fleet.members(cluster) if cluster and slot.voters else ()
    workers = frozenset(one.name for one in mates if not (one.is_manager or one.is_consul_server))
    voters = [name for name in reinstalled if not slot.voters and (one := slot_of(ctx.fleet, name)) and one.voters]
    patience = ctx.run.deadline(_VOTER_SECONDS)

    def look() -> Neighbours | Pending:
        if voters and not (patience.passed or ctx.slots.trials.has_begun(Layer.INSTALL)):
            return Pending(f"{', '.join(voters)} may be reinstalled first")
        if managers is None:
            return Neighbours()
        with managers.open(None) as found:
            if found is None:  # the removal from the swarm waits for a leader itself
                return Neighbours()
            manager, view = found
            steady = {id_ for node in view.incarnations_of(host) for id_ in read_steady(manager, node.id)}
            entries = [entry for entry in manager.services() if entry["ID"] in steady and is_global(entry)]
            ctx.slots.global_services[host] = tuple(str(entry["ID"]) for entry in entries)
            return read_neighbours(ctx, host, manager, view)

    await_slot(ctx, replace(slot, edits=edits_of(ctx.fleet, host, Layer.INSTALL), dependents=workers), look)


def check_reinstalled(ctx: Context, host: str) -> None:
    """Run the health check of a host whose new system is complete.

    :raises ClusterError: it is not healthy.
    """
    if ctx.fleet.hosts[host].purpose.has_docker:
        with rolling(ctx, host, ctx.access(host), Layer.INSTALL):
            ctx.run.progress(f"{host}: checking the new system")
    ctx.slots.trials.end(host, list(Layer), proven=True)


def check_joined(ctx: Context, host: str) -> None:
    """Wait until a new node runs the global services that worked on other nodes when it joined.

    :raises ClusterError: it does not.
    """
    if services := ctx.slots.global_services.get(host):
        _Disruption(ctx, host, ctx.access(host), Layer.SWARM).await_first_tasks(services)


@contextmanager
def rolling(ctx: Context, host: str, access: Access, layer: Layer) -> Iterator[Disrupt]:
    """Yield the function that an operation on a host calls before it disrupts the host.

    At the end, a host that an earlier run left drained is checked and reactivated.

    :raises WaveStopped: an earlier host is not healthy; nothing was changed.
    :raises ClusterError: the host was not drained, or not healthy afterwards, within the deadlines.
    """
    disruption = _Disruption(ctx, host, access, layer)
    yield disruption.disrupt
    if layer is Layer.INSTALL:
        disruption.admit()
    else:
        disruption.finish()


class _Disruption:
    """Disruptions of one host by one operation. Not thread-safe."""

    def __init__(self, ctx: Context, host: str, access: Access, layer: Layer) -> None:
        self.ctx, self.host, self.layer = ctx, host, layer
        self.slot = slot_of(ctx.fleet, host)
        self.health = NodeHealth(ctx, host, access)
        self.whole: tuple[str, ...] = ()
        self._is_repair = any(ctx.slots.trials.is_unchecked(host, one) for one in _IN_PLACE)
        self._restored = False
        self._leaderless = False
        self._silent_since: float | None = None
        self._leads_since: float | None = None

    @contextmanager
    def disrupt(self, why: str) -> Iterator[None]:
        if self.slot is None:
            yield
            return
        slots = self.ctx.slots
        had_engine = self._learn()
        edits = edits_of(self.ctx.fleet, self.host, self.layer, why)
        new = [edit.layer for edit in edits if not slots.trials.is_unchecked(self.host, edit.layer)]
        await_slot(self.ctx, replace(self.slot, edits=edits), self._look)
        served = self.health.in_swarm
        try:
            try:
                with slots.guard(self.host):
                    self._drain(why)
            except BaseException:
                slots.trials.end(self.host, new, proven=False)  # the host has not got the change
                raise
            yield
            with slots.guard(self.host):
                if slots.acts(self.host) == 1 and not slots.has_stopped(self.host):
                    if served:
                        self._restore()
                    elif not self.health.cluster or read_drain(self.health.ssh()) is None:  # else `finish` does it
                        self._check_alone(has_engine=had_engine or self.layer is Layer.ENGINE)
                        if not had_engine and self.layer is Layer.ENGINE:
                            self._await_restarts()
        except Cancelled:
            raise
        except MetalError as error:
            slots.stop(self.host, error.brief, error.next_step)
            raise
        finally:
            slots.done(self.host)

    def _learn(self) -> bool:
        """Read the host's membership, and return whether its engine answers.

        :raises ClusterError: the engine runs and does not answer, so the host cannot be drained.
        """

        def probe() -> bool | Pending:
            answers = self.health.learn() is not None
            if self.health.is_hung and self.health.cluster:
                # A restart of the engine is the repair.
                accepted = self.layer is Layer.ENGINE or self._is_repair or self._is_forced()
                return Pending("it runs, but does not answer", last=False if accepted else ...)
            return answers

        return wait_until(
            "Docker Engine answers",
            probe,
            deadline=self.ctx.run.deadline(_HUNG_SECONDS),
            fail=lambda _, seen: ClusterError(
                "is not changed: it cannot be drained, because its Docker Engine does not answer",
                next_step=f"{restart_docker(self.host)}; or set `hosts.{self.host}.on_stuck: force` in the stack file",
            ),
            host=self.host,
        )

    def admit(self) -> None:
        """Check a reinstalled host."""
        if not self.health.cluster:
            self._check_alone(has_engine=True)
            return
        with self.ctx.slots.guard(self.host):
            if read_drain(self.health.ssh()) is None:
                availability = self.ctx.fleet.hosts[self.host].availability.value
                services = self.ctx.slots.global_services.get(self.host, ())
                write_drain(self.health.ssh(), DrainNote(availability, self.layer.value, services))
            self._restore()

    def await_first_tasks(self, services: tuple[str, ...]) -> None:
        availability = self.ctx.fleet.hosts[self.host].availability.value
        if availability == "active" and self.health.learn():
            note = DrainNote(availability, self.layer.value, services)
            self._ask_manager("runs its services", lambda manager, view: self._await_tasks(manager, note, ()))

    def finish(self) -> None:
        """Check and reactivate the host if an earlier run left it unchecked or drained."""
        if self.slot is None or self._restored or self.ctx.slots.holds(self.host):
            return
        unchecked = self.ctx.slots.trials.is_unchecked(self.host, self.layer)
        if not (self.health.cluster or unchecked or self.layer is Layer.ENGINE):
            return
        ssh = self.health.ssh()
        note = read_drain(ssh)
        if note is None or self._has_left():
            if note:
                ssh.remove(DRAINED_NOTE)
            if unchecked:
                with self.ctx.slots.guard(self.host):
                    self._check_alone(has_engine=self.layer is Layer.ENGINE or self.health.learn() is not None)
            return
        if not self._may_await(note):
            return
        self.ctx.run.progress(f"{self.host}: left drained by an earlier run; reactivating")
        with self.ctx.slots.guard(self.host):
            self._restore()

    def _has_left(self) -> bool:
        """Return True if the drained node is in no swarm any more, also if the host does not know it yet."""
        local = self.health.learn() if self.health.cluster else None
        if not self.health.cluster or (local is not None and local.state is LocalState.INACTIVE):
            return True
        with self.health.manager() as found:
            return found is not None and self.health.node is not None and found[1].node(self.health.node) is None

    def _may_await(self, note: DrainNote) -> bool:
        """Return True if the host can become healthy without another layer's operation. Its engine may be down."""
        if self.layer is Layer.ENGINE or note.by == self.layer:
            return True
        self.health.learn()
        return self.health.in_swarm

    def _look(self) -> Neighbours | Pending:
        """Return the host's neighbours, once the swarm and Consul can spare this host."""
        if not self.health.in_swarm:
            # A reboot stops its Consul agent too.
            return (self.health.blocks_consul() if self.layer is Layer.SYSTEM else None) or Neighbours()
        with self.health.manager() as found:
            if found is None:
                return self._without_manager()
            self._silent_since, self._leaderless = None, False
            neighbours = read_neighbours(self.ctx, self.host, *found)
        return self._before_leader(neighbours) or self.health.blocks_quorum(found[1]) or neighbours

    def _before_leader(self, neighbours: Neighbours) -> Pending | None:
        """Return the managers that may restart before this one, which leads the swarm."""
        cluster = self.ctx.fleet.clusters.get(self.health.cluster)
        if cluster is None or not neighbours.leads:
            return None
        now = self.ctx.run.clock()
        self._leads_since = now if self._leads_since is None else self._leads_since
        others = [name for name in cluster.managers if name != self.host and self.ctx.slots.may_ask(name)]
        if not others or now - self._leads_since > _BEGIN_SECONDS:
            return None
        return Pending(f"it leads the swarm, so {', '.join(others)} may restart first")

    def _without_manager(self) -> Neighbours | Pending:
        if self.health.forget_given_up():
            self.ctx.run.progress(f"{self.host}: not drained, because its swarm was abandoned")
            return Neighbours()
        now = self.ctx.run.clock()
        self._silent_since = now if self._silent_since is None else self._silent_since
        if not self.health.is_manager or now - self._silent_since < _ELECTION_SECONDS:
            return Pending(f"cannot drain: no manager of its swarm answers ({self.health.silence})")
        # Without a leader, restarting this manager costs nothing and may restore the swarm.
        self.ctx.run.progress(f"{self.host}: not drained, because no manager answers")
        self._leaderless = True
        return Neighbours()

    def _drain(self, why: str) -> None:
        if self.health.in_swarm and not self._leaderless:
            self._ask_manager(
                "has its services bound to their volumes",
                lambda _, view: before_drain(self.ctx, self.health.cluster, self.host, view.swarm),
            )
            self.ctx.run.progress(f"{self.host}: draining: {why}")
            self.ctx.run.record(Action(Verb.DRAIN, self.host))
            self._ask_manager("is drained", self._drain_by)
            if self.health.is_manager and self.layer in (Layer.ENGINE, Layer.SYSTEM):
                self._ask_manager("can be unlocked", lambda manager, view: remember_key(self.ctx, manager, view))
                self._ask_manager("does not lead the swarm", lambda _, view: hand_over(self.ctx, self.health, view))

    def _drain_by(self, manager: DockerApi, view: View) -> None:
        ssh, node = self.health.ssh(), self.health.node or ""
        own = view.node(node)
        if own is None:
            return
        steady = read_steady(manager, node)
        whole = tuple(service for service in services_whole_on(manager, node) if service in steady)
        earlier = read_drain(ssh)  # of another operation or an earlier run
        note = earlier or DrainNote(own.availability, self.layer.value, tuple(sorted(steady)))
        if earlier is None:
            write_drain(ssh, note)
        self.whole = whole or self.whole
        try:
            # Services that an earlier change broke must not hold up its repair.
            self._empty(manager, node, whole, steady if self._is_repair else {*steady, *note.services})
        except WorkLeft as stuck:
            if self._is_forced():
                self.ctx.run.progress(
                    f"{self.host}: continuing with tasks still running (on_stuck: force): {stuck.seen}"
                )
                self._set_availability(manager, "drain")
                return
            if not self._is_repair:  # the change has not started yet, so the host can be reactivated
                self._set_availability(manager, note.availability)
                ssh.remove(DRAINED_NOTE)
            raise

    def _is_forced(self) -> bool:
        return stuck_policy(self.ctx.fleet.facts(self.host), self.health.cluster, OnStuck.WAIT) is OnStuck.FORCE

    def _ask_manager(self, what: str, act: Callable[[DockerApi, View], None]) -> None:
        """Run a call on a manager. If the manager stops answering, try the next one."""

        def probe() -> bool | Pending:
            with self.health.manager() as found:
                if found is None:
                    return Pending(self.health.silence)
                act(*found)
            return True

        wait_until(
            f"{self.host} {what}",
            probe,
            deadline=self.ctx.run.deadline(self.health.timeout),
            fail=lambda late, seen: ClusterError(
                f"{late}: no manager answers",
                seen=seen,
                next_step="run `metalswarm status`, which has the cure for the managers",
            ),
            host=self.host,
            passing=(EngineSilent, EngineUnready),
        )

    def _empty(self, manager: DockerApi, node: str, whole: tuple[str, ...], steady: Collection[str]) -> None:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.drain)
        drain_replaced(
            self.ctx,
            self.health.cluster,
            manager,
            node,
            lambda: self._set_availability(manager, "drain"),
            deadline=deadline,
            host=self.host,
        )
        # A drain does not move containers outside services. They stop and start with the engine.
        await_empty(manager, None, node, returns=True, steady=steady, deadline=deadline, host=self.host)
        what = "its services run on other nodes"
        await_whole(manager, whole, homeless=True, deadline=deadline, host=self.host, what=what)

    def _set_availability(self, manager: DockerApi, availability: str) -> None:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.swarm)
        set_availability(manager, self.health.node or "", availability, deadline=deadline, host=self.host)

    def _check_alone(self, *, has_engine: bool) -> None:
        """Check a host that was not drained."""
        if has_engine and self.ctx.fleet.hosts[self.host].purpose.has_docker:
            await_container(self.ctx, self.health.ssh())
        self.ctx.slots.trials.end(self.host, _IN_PLACE, proven=True)

    def _await_restarts(self) -> None:
        """Wait for the services of a node whose engine was down. The managers may be down too, and start later."""
        if self.health.cluster and self.ctx.fleet.hosts[self.host].availability.value == "active":
            self.health.learn()
            if node := self.health.node:
                with suppress(EngineSilent, EngineUnready), self.health.manager() as found:
                    if found:
                        await_restarts(self.ctx, found[0], node, host=self.host)

    def _restore(self) -> None:
        """Wait until the host is back in its swarm, then check and reactivate it."""
        self._restored = True
        note = read_drain(self.health.ssh())
        self.health.await_back()
        if note is None:
            self._check_alone(has_engine=True)
            return
        try:
            self._ask_manager("is active again", lambda manager, view: self._reactivate(manager, note))
        except Unhealthy as error:
            later = note.by in (Layer.ENGINE, Layer.HOOK, Layer.INSTALL)
            if not later or self.layer in (note.by, Layer.INSTALL):
                raise
            # Pulumi repeats the operation that failed, which may repair the host. An error here would skip it.
            self.ctx.run.progress(f"{self.host}: stays out of service until its {note.by} step has run: {error.brief}")
            return
        self.health.ssh().remove(DRAINED_NOTE)
        self._ask_manager("runs its services again", lambda manager, view: self._await_whole(manager))
        self.ctx.slots.trials.end(self.host, _IN_PLACE, proven=True)

    def _reactivate(self, manager: DockerApi, note: DrainNote) -> None:
        node, active = self.health.node or "", note.availability == "active"
        ended = {task["ID"] for task in manager.tasks(node) if task["Status"]["State"] in ("failed", "rejected")}
        # If the host's log server is a service, no other container starts while the host is drained.
        tasks_first = active and may_collect_logs(manager, note.services)
        try:
            if not tasks_first:
                await_container(self.ctx, self.health.ssh())
            self._set_availability(manager, note.availability)
            if active and note.services:
                self._await_tasks(manager, note, ended)
            if tasks_first:
                await_container(self.ctx, self.health.ssh())
        except Unhealthy:
            # Unlike another drain, this keeps the tasks that do run.
            if (own := manager.node(node)) and own["Spec"]["Availability"] == "active":
                self._set_availability(manager, "pause")
            raise

    def _await_tasks(self, manager: DockerApi, note: DrainNote, ended: Collection[str]) -> None:
        try:
            await_tasks(self.ctx, manager, self.health.node or "", note.services, ended=ended, host=self.host)
        except Unhealthy as error:
            if not self._is_forced():
                raise
            self.ctx.run.progress(f"{self.host}: accepted without its services (on_stuck: force): {error.seen}")

    def _await_whole(self, manager: DockerApi) -> None:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.drain)
        what = "its services have all replicas"
        await_whole(manager, self.whole, homeless=False, deadline=deadline, host=self.host, what=what)
