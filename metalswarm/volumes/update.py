"""The steps of an update that keep services with their data."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from metalswarm.compose.volumes import VOLUME_LABEL, Consumer, consumers_in
from metalswarm.context import Context
from metalswarm.deployment.deploy import read_stacks
from metalswarm.locks import timeout
from metalswarm.settings.spec import Moment
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.placement import cause_of
from metalswarm.swarm.record import open_record
from metalswarm.volumes.binding import bind, groups_of, volumes_lock
from metalswarm.volumes.copies import Volume, find_copies
from metalswarm.volumes.hosts import RunNotes, list_hosts
from metalswarm.volumes.known import Known, read_known, write_known
from metalswarm.volumes.move import await_running
from metalswarm.volumes.observe import Seen, read_bindings
from metalswarm.volumes.placing import check_group, place_group, place_new
from metalswarm.volumes.plan import released
from metalswarm.volumes.record import Record
from metalswarm.volumes.spec import Copy
from metalswarm.volumes.survey import survey
from metalswarm.wait import Pending, wait_until

__all__ = ["ClusterVolumes"]


class ClusterVolumes:
    """The volumes of a cluster of the settings, for one operation. Each step raises PlanRefused in place of a loss.

    :param cluster: its id.
    :param root: the project's folder.
    """

    def __init__(self, ctx: Context, cluster: str, root: Path, warn: Callable[[str], None]) -> None:
        self._ctx, self._cluster, self._root, self._warn = ctx, cluster, root, warn
        self._record, self._notes = Record(ctx, cluster, None), ctx.shared(RunNotes)

    def check(self, members: tuple[str, ...], erased: Collection[str]) -> None:
        """Bind the services, and refuse the update before its first change if a volume cannot move.

        Without a manager, the update may be the repair of the cluster. Each host is checked again before it leaves.

        :param members: hosts of the cluster before the update.
        :param erased: hosts that the update reinstalls.
        """
        self._notes.erased.update(erased)
        if not self._find(members):
            return
        with volumes_lock(self._ctx, self._cluster):
            seen = bind(self._record)
            for group in groups_of(self._record, seen, self._wanted()) if seen.bindings else ():
                check_group(self._record, seen, group)
        self.warn_of_unbound()

    @contextmanager
    def deploying(self) -> Iterator[Mapping[str, Collection[str]]]:
        """Bring all volumes to hosts that fit the Compose files. Yield the volumes to bind each service to."""
        with open_record(self._ctx, self._cluster) as consul:
            birth = consul.read()
        self._use(birth.swarm if birth else None)
        record, wanted = self._record, self._wanted()

        def step() -> Pending | None:
            seen = bind(record)
            new = [group for group in groups_of(record, seen, wanted) if {*group.volumes} - {*seen.bindings}]
            for host in list_hosts(self._ctx, self._cluster, seen):
                if host.comes and any(host.fits(group.consumers) for group in new):
                    return Pending(f"{host.name} is not ready yet, and may have or get a volume")
            groups = groups_of(record, bind(record, wanted), wanted)
            return next(filter(None, (place_group(record, group) for group in groups)), None)

        with self._after(step):
            seen = record.look()
            groups = groups_of(record, seen, wanted)
            place_new(record, groups)
            self._reopen(seen, wanted)
            yield {one.name: {*one.volumes} & {*group.volumes} for group in groups for one in group.consumers}
            seen = record.look()
            if free := [name for name in released(wanted) if name in seen.bindings and not seen.bound_to([name])]:
                record.write(dict.fromkeys(free))
                record.label()
            self._remember()

    def vacate(self, host: str, swarm: str | None) -> None:
        """Move all volumes from a host that is about to leave the swarm, and name the data that stays."""
        self._use(swarm, host)
        with self._placed(host, leaving=host):
            self._notes.vacated.update(node.id for node in self._record.look().nodes if node.host == host)
            self._notes.erased.discard(host)
            if left := [what for what, hosts in self._remember().unbound.items() if host in hosts]:
                self._warn(f"{host}: leaves the swarm, and this data does not move: {'; '.join(left)}")

    def refit(self, host: str, swarm: str | None) -> None:
        """Move the volumes for which a host no longer fits, before it gets its new labels, role or availability."""
        self._use(swarm, host)
        with self._placed(host):
            self._remember()

    def rejoin(self, host: str, swarm: str) -> None:
        """Bind volumes to the new node of a host that has joined again, and finish an interrupted move."""
        self._use(swarm, host)
        if any(host in (one.host, one.source) for one in self._record.ask(read_bindings).values()):
            self.refit(host, swarm)
            if any(hook.moment is Moment.JOIN for hook in self._ctx.fleet.hosts[host].hooks.values()):
                return  # the services may need these hooks, which run after this step
            seen = self._record.look()
            bound = seen.bound_to([name for name, one in seen.bindings.items() if one.host == host])
            # A service that is broken anyway does not fail the host.
            nodes = {node.id for node in seen.nodes if node.host == host}
            failing = {name for name in bound if cause_of(task for task in seen.tasks_of(name) if task.node in nodes)}
            await_running(self._record, {*bound} - failing, host)

    def refresh(self, members: tuple[str, ...]) -> None:
        """Note where the data is, for previews. Changes nothing in the cluster."""
        try:
            if self._find(members):
                self._remember(ask_hosts=True)
        except OSError as error:  # unlike an update, a refresh does not need a writable data folder
            self._warn(f"{self._cluster}: the hosts of its volumes were not noted for previews: {error}")

    def unsettled(self) -> list[str]:
        """Return the volumes whose move is unfinished, or whose host lacks their label or has a stale copy."""
        seen = self._record.look()
        nodes = {name: node for name, one in seen.bindings.items() if (node := seen.node_of(one.host)) and node.open}
        copies = find_copies(self._ctx, {node.host for node in nodes.values()}, nodes)
        return sorted(
            name
            for name, node in nodes.items()
            if seen.bindings[name].is_moving
            or f"{VOLUME_LABEL}{name}" not in node.labels
            or copies[name][node.host] is Copy.STALE
        )

    def warn_of_unbound(self) -> None:
        """Warn of data that cannot be bound, unless an earlier update has done so."""
        with volumes_lock(self._ctx, self._cluster):
            known = self._remember(ask_hosts=True)
            write_known(self._ctx.fleet, self._cluster, self._root, replace(known, warned=tuple(known.unbound)))
        if new := [what for what in known.unbound if what not in known.warned]:
            name = self._ctx.fleet.clusters[self._cluster].name
            self._warn("\n  ".join((f"{name}: this data stays behind when its task moves to another host:", *new)))

    def _use(self, swarm: str | None, *peers: str) -> None:
        self._record = Record(self._ctx, self._cluster, swarm, peers)

    def _find(self, members: tuple[str, ...]) -> bool:
        """Use the swarm of these hosts. Return False if no manager answers."""
        with ReachableManagers(self._ctx, "", peers=members).open(None) as found:
            if found:
                self._use(found[1].swarm, found[0].host)
            return found is not None

    def _wanted(self) -> list[Consumer]:
        """Return the services of the Compose files. A host may change before this update has deployed them."""
        if self._cluster not in self._notes.wanted:
            has_stacks = self._ctx.fleet.clusters[self._cluster].has_stacks
            stacks = read_stacks(self._ctx, self._cluster, self._root).normal if has_stacks else {}
            self._notes.wanted[self._cluster] = [one for each in stacks.items() for one in consumers_in(*each)]
        return self._notes.wanted[self._cluster]

    @contextmanager
    def _placed(self, host: str, *, leaving: str = "") -> Iterator[None]:
        """Place the volumes of a host, then run the block with the lock."""

        def step() -> Pending | None:
            seen = bind(self._record, concerned=[host])
            here = {name for name, one in seen.bindings.items() if one.host == host}
            groups = groups_of(self._record, seen, self._wanted()) if here else ()
            placed = (place_group(self._record, one, leaving=leaving) for one in groups if here & {*one.volumes})
            return next(filter(None, placed), None)

        self._notes.waiting.add(host)
        try:
            with self._after(step, host):
                yield
        finally:
            self._notes.waiting.discard(host)

    def _after(self, step: Callable[[], Pending | None], host: str = "") -> ExitStack:
        """Repeat a step until it is done, and return the held lock. The hosts that it waits for need the lock too."""

        def probe() -> ExitStack | Pending:
            with ExitStack() as held:
                held.enter_context(volumes_lock(self._ctx, self._cluster, host))
                return step() or held.pop_all()

        return wait_until(
            "each volume is on a host that fits",
            probe,
            deadline=self._ctx.run.deadline(timeout(self._ctx, self._cluster)),
            next_step="run `pulumi up` again, which continues",
            interval=2,
            host=host or self._cluster,
        )

    def _reopen(self, seen: Seen, wanted: Collection[Consumer]) -> None:
        """Let services that are not bound start on hosts with a stale copy, without its data."""
        names = {name for one in wanted for name in (*one.disposable, *(one.volumes if one.obstacle else ()))}
        for name in sorted(names & {*seen.bindings}):
            hosts = [host for host in seen.bindings[name].stale if seen.node_of(host)]
            for host, copy in find_copies(self._ctx, hosts, [name])[name].items():
                if copy is Copy.STALE:
                    Volume(self._ctx, host, name).reopen()

    def _remember(self, *, ask_hosts: bool = False) -> Known:
        place = self._ctx.fleet, self._cluster, self._root
        known = survey(self._ctx, self._cluster, self._record.look(), read_known(*place), ask_hosts=ask_hosts)
        write_known(*place, known)
        return known
