"""The steps of an update that keep services with their data."""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from metalswarm.compose.services.image_volumes import Names
from metalswarm.compose.services.volumes import Consumer
from metalswarm.compose.stacks import stack_names
from metalswarm.context import Context
from metalswarm.deployment.image_volumes import names_in_swarm
from metalswarm.docker.api import DockerApi
from metalswarm.errors import ClusterError, PlanRefused
from metalswarm.locks import timeout
from metalswarm.model.task import cause_of
from metalswarm.settings.spec import Availability, Moment
from metalswarm.stored.volume_records import Known, write_known
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.membership.needed import needed_services
from metalswarm.swarm.record import open_record
from metalswarm.swarm.redundancy.observe import read_minimums
from metalswarm.volumes.decisions.plan import released
from metalswarm.volumes.inspecting.gaps import gaps_of_images
from metalswarm.volumes.inspecting.review import Review, explain, groups_of, refuse, review
from metalswarm.volumes.inspecting.survey import survey
from metalswarm.volumes.inspecting.unasked import accounted_for
from metalswarm.volumes.move import await_running
from metalswarm.volumes.records.hosts import RunNotes, is_busy, list_hosts, loses_member, read_declared
from metalswarm.volumes.records.observe import SwarmVolumes, read_bindings
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.records.witnesses import recall, share, witnesses_of
from metalswarm.volumes.spec import Group
from metalswarm.volumes.stock.census import take_census
from metalswarm.volumes.stock.census_spec import DATA
from metalswarm.volumes.stock.copies import Volume
from metalswarm.volumes.updating.binding import bind, pin_running, volumes_lock
from metalswarm.volumes.updating.guard import (
    before_departure,
    before_lasting_drain,
    before_update,
    erased_data,
    refuse_redefined,
    renamed,
    roaming,
)
from metalswarm.volumes.updating.naming import find_namings, give_names
from metalswarm.volumes.updating.placing import misplaced, place_groups, place_new, prepare_restores
from metalswarm.wait import Pending, wait_until


class ClusterVolumes:
    """The volumes of a cluster of the settings, for one operation. Each step raises PlanRefused in place of a loss.

    :param cluster: its id.
    """

    def __init__(self, ctx: Context, cluster: str, warn: Callable[[str], None]) -> None:
        self._ctx, self._cluster, self._warn = ctx, cluster, warn
        self._record, self._notes = Record(ctx, cluster, None), ctx.shared(RunNotes)
        self._notes.warn = warn

    def check(
        self, members: tuple[str, ...], erased: Collection[str], stacks: Mapping[str, Collection[str]] | None = None
    ) -> None:
        """Bind the services, and refuse the update before its first change if a volume cannot move.

        Without a manager, the update may be the repair of the cluster. Each host is checked again before it leaves.

        :param members: hosts of the cluster before the update.
        :param erased: hosts that the update reinstalls.
        :param stacks: Docker stacks of the last update, by cluster. It may remove one that was deployed by hand since.
        """
        self._notes.erased.update(erased)
        if not self._find(members):
            if erased:  # no manager can name the witnesses for the guard of the installation
                recall(self._ctx, self._cluster, sorted({*members} - {*erased}))
            return
        with volumes_lock(self._ctx, self._cluster):
            losing = {name for name in members if loses_member(self._ctx, self._cluster, name)}
            hosts = losing | self._hosts_of_removed_stacks((stacks or {}).get(self._cluster, ()))
            pin_running(self._record, self._record.look())  # before a drain moves such a service
            now = self._bind(hosts=hosts)
            # A restored swarm may have services from before an earlier rename. The deployment judges those.
            if self._knows_stacks(now.seen, (stacks or {}).get(self._cluster, ())):
                refuse(self._ctx, renamed(self._record, now, self._moved_stacks(stacks or {})))
            groups = self._groups(now.seen) if now.seen.bindings else ()
            before_update(self._record, now, groups, losing)
            if namings := find_namings(self._record, now.seen):
                give_names(self._record, now.seen, namings)
                now = self._bind(hosts=hosts)
                groups = self._groups(now.seen)
                before_update(self._record, now, groups, losing)
            related = {*members, *(host.name for host in list_hosts(self._ctx, self._cluster, now.seen))}
            self._drop_unasked(now.seen.unasked - related)
            prepare_restores(self._record, now, groups)
        if now.doubts:  # this update may be the one that brings a host back
            self._warn(str(explain(self._ctx, [*now.doubts.values()])))
        self.warn_of_unbound()

    def name_anonymous(self) -> Names:
        """Give names to the anonymous volumes of running services. Return the volumes that are in no Compose file."""
        self._use_recorded_swarm()
        with volumes_lock(self._ctx, self._cluster):
            seen = self._record.look()
            if namings := find_namings(self._record, seen):
                give_names(self._record, seen, namings)
                seen = self._record.look()
        return names_in_swarm(seen.services)

    @contextmanager
    def deploying(self, deployed: Collection[str] = ()) -> Iterator[Mapping[str, Collection[str]]]:
        """Bring all volumes to hosts that fit the Compose files. Yield the volumes to bind each service to.

        :param deployed: services of the last deployment.
        """
        self._notes.deployed[self._cluster] = deployed
        self._use_recorded_swarm()
        record, wanted = self._record, self._wanted(self._record.look())

        def step() -> Pending | None:
            seen = record.look()
            new = [group for group in self._groups(seen) if {*group.volumes} - {*seen.bindings}]
            for host in list_hosts(self._ctx, self._cluster, seen):
                if host.comes and any(host.fits(group.consumers) for group in new):
                    return Pending(f"{host.name} is not ready yet, and may have or get a volume")
            pin_running(record, seen)
            now = self._bind(wanted)
            homes = {one.host for one in now.found.values()}
            for silent in now.census.silent:
                if (silent in homes or now.doubts_about(silent)) and is_busy(self._ctx, silent):
                    return Pending(f"{silent} is being changed, and cannot say whether it still has its volumes")
            refuse_redefined(record, now)
            refuse(self._ctx, [doubt for name, doubt in now.doubts.items() if now.group_of(name).consumers])
            refuse(self._ctx, renamed(record, now, {}))
            return place_groups(record, now, now.groups)

        with self._after(step):
            seen = record.look()
            # Not the volumes of an image that was asked meanwhile: no host was searched for those.
            groups = groups_of(self._ctx, self._cluster, seen, seen.managed(wanted))
            place_new(record, seen, groups)
            self._reopen(seen, wanted)
            yield {one.name: {*one.volumes} & {*group.volumes} for group in groups for one in group.consumers}
            seen = record.look()
            # Swarm keeps a task whose own settings are those of the service, although its node has lost the label.
            for service in sorted({service for name in seen.bindings for service in seen.astray(name)}):
                record.restart(service)
            free = released(seen.managed(wanted))
            if free := {name for name in free if name in seen.bindings and not seen.bound_to([name])}:
                record.write(dict.fromkeys(free))
                record.label()
                self._unmark(seen, free & {name for one in wanted for name in one.disposable})
            self._remember()

    def withdraw_placements(self) -> bool:
        """Keep later moves from applying the files of a refused deployment. Return False if one has done so."""
        with volumes_lock(self._ctx, self._cluster):
            if self._cluster in self._notes.placed_early:
                return False
            self._notes.refused.add(self._cluster)
            return True

    def verify(self) -> None:
        """Fail after a deployment if a service that it has left alone is not bound to its current data.

        The deployment has only checked the volumes of the Compose files. A restored swarm may mount others.
        """
        seen = self._record.look()
        undeclared = {
            name
            for service in self._wanted(seen)
            for live in seen.consumers
            if live.name == service.name and seen.running_on(live.name)
            for name in set(live.written).difference(service.volumes)
        }
        if not undeclared:
            return
        now = review(self._ctx, self._cluster, seen, seen.managed())
        reasons = {name: now.unsettled(name) for name in now.found}
        reasons |= {name: doubt.why for name, doubt in now.doubts.items()}
        if faults := [f"volume {name} {reasons[name]}" for name in sorted(undeclared) if reasons.get(name)]:
            raise ClusterError(
                "; ".join(faults),
                next_step="run `pulumi up --refresh`, which gives the services the volumes of their Compose files",
            )

    def vacate(self, host: str, swarm: str | None) -> None:
        """Move all volumes from a host that is about to leave the swarm, and name the data that stays."""
        self._use(swarm, host)
        with self._placed(host, leaving=host):
            self._unpin(host)
            seen = self._record.look()
            self._notes.vacated.update(node.id for node in seen.nodes if node.host == host)
            if host in self._notes.erased:
                self._notes.cleared.add(host)
                if read_minimums(self._ctx, self._cluster, seen.services):
                    self._notes.replicated[host] = self._cluster
            self._notes.erased.discard(host)
            if left := [what for what, hosts in self._remember().unbound.items() if host in hosts]:
                self._warn(f"{host}: leaves the swarm, and this data does not move: {'; '.join(left)}")

    def refit(self, host: str, swarm: str | None) -> None:
        """Move the volumes for which a host no longer fits, before it gets its new labels, role or availability."""
        self._use(swarm, host)
        with self._placed(host):
            self._update_placement(host)
            self._remember()
            if self._ctx.fleet.hosts[host].availability is Availability.DRAIN:
                before_lasting_drain(self._record, host)

    def refit_found(self, host: str, swarm: str) -> None:
        """Do the same for a node that the state does not know. After a lost state, it may have volumes."""
        self._use(swarm, host)
        if any(one.host == host for one in self._record.ask(read_bindings).values()):
            self.refit(host, swarm)

    def rejoin(self, host: str, swarm: str) -> None:
        """Bind volumes to the new node of a host that has joined again, and finish an interrupted move."""
        self._use(swarm, host)
        if any(host in (one.host, one.source, *one.abandoned) for one in self._record.ask(read_bindings).values()):
            self.refit(host, swarm)
            if any(hook.moment is Moment.JOIN for hook in self._ctx.fleet.hosts[host].hooks.values()):
                return  # the services may need these hooks, which run after this step
            seen = self._record.look()
            bound = seen.bound_to([name for name, one in seen.bindings.items() if one.host == host])
            # A service that is broken anyway does not fail the host.
            nodes = {node.id for node in seen.nodes if node.host == host}
            failing = {name for name in bound if cause_of(task for task in seen.tasks_of(name) if task.node in nodes)}
            await_running(self._record, {*bound} - failing, host)
        elif host in recall(self._ctx, self._cluster).replaced:  # a reinstall has erased that copy
            with volumes_lock(self._ctx, self._cluster, host):
                self._remember()

    def refresh(self, members: tuple[str, ...]) -> None:
        """Note where the data is, for previews. Changes nothing in the cluster."""
        try:
            if self._find(members):
                seen = self._record.look()
                known = self._survey(seen, ask_hosts=True)
                if seen.bindings:  # those of a swarm from a backup may be outdated
                    found = review(self._ctx, self._cluster, seen, seen.managed()).found
                    hosts = {**known.hosts, **{name: one.host for name, one in found.items()}}
                    write_known(self._ctx.fleet, self._cluster, self._ctx.folder, replace(known, hosts=hosts))
        except OSError as error:  # unlike an update, a refresh does not need a writable data folder
            self._warn(f"{self._cluster}: the hosts of its volumes were not noted for previews: {error}")

    def unsettled(self) -> dict[str, str]:
        """Return the volumes that need an update, each with its line for the preview."""
        seen = self._record.look()
        now = review(self._ctx, self._cluster, seen, seen.managed())
        lines = {
            name: f"volume {name} is bound to its current copy again"
            for name, found in now.found.items()
            if now.unsettled(name) and any(map(now.census.is_running, (found.host, *found.given_up)))
        }
        for name in filter(now.was_recreated, [*lines]):
            lines[name] = f"volume {name} is bound with its present data, and ITS DELETED DATA IS GIVEN UP"
        for name, doubt in now.doubts.items():
            if not now.is_deleted(name):
                lines[name] = (
                    f"volume {name} {doubt.why}; the update names the choices, unless the configuration has one"
                )
        for name in misplaced(self._record, now):
            lines.setdefault(name, f"volume {name} moves from {seen.bindings[name].host}, which no longer fits")
        for name in released(seen.managed()) & seen.bindings.keys():
            if not seen.bound_to([name]):
                lines[name] = f"volume {name} has a binding that its running services do not use"
        moving = (name for name, one in seen.bindings.items() if one.is_moving and now.census.is_running(one.host))
        return lines | {name: f"the move of volume {name} is finished or rolled back" for name in moving}

    def warn_of_unbound(self) -> None:
        """Warn of data that cannot be bound or has no backup, unless an earlier update has done so."""
        with volumes_lock(self._ctx, self._cluster):
            known = self._remember(ask_hosts=True)
            gaps = [gap.note for gap in gaps_of_images(self._record, known)]
            write_known(
                self._ctx.fleet, self._cluster, self._ctx.folder, replace(known, warned=(*known.unbound, *gaps))
            )
        for gap in gaps:
            if gap not in known.warned:
                self._warn(gap)
        if new := [what for what in known.unbound if what not in known.warned]:
            name = self._ctx.fleet.clusters[self._cluster].name
            self._warn("\n  ".join((f"{name}: this data stays behind when its task moves to another host:", *new)))

    def wanted_constraints(self) -> dict[str, tuple[str, ...]]:
        """Return the constraints in the Compose files, by service."""
        return {one.name: one.constraints for one in self._wanted()}

    def _knows_stacks(self, seen: SwarmVolumes, last: Collection[str]) -> bool:
        known = {*last, *stack_names(self._ctx.fleet.clusters[self._cluster])}
        return all(service.stack in known for service in seen.services if service.name not in seen.by_hand)

    def _moved_stacks(self, last: Mapping[str, Collection[str]]) -> dict[str, str]:
        """Return the name of the new cluster of each Docker stack that leaves this cluster for another one."""
        clusters = self._ctx.fleet.clusters
        removed = {*last.get(self._cluster, ())} - stack_names(clusters[self._cluster])
        arriving = ((spec, removed.intersection(spec.stacks) - {*last.get(id_, ())}) for id_, spec in clusters.items())
        return {stack: spec.name for spec, stacks in arriving for stack in stacks}

    def _hosts_of_removed_stacks(self, last_stacks: Collection[str]) -> set[str]:
        """Return the hosts of the services that were deployed by hand, in Docker stacks that this update removes."""
        removed = set(last_stacks) - stack_names(self._ctx.fleet.clusters[self._cluster])
        if not removed:
            return set()
        seen = self._record.look()
        services = (service for service in seen.by_hand if seen.by_name[service].stack in removed)
        return {host for service in services for host in seen.used_on([service])}

    def _unpin(self, host: str) -> None:
        """Give the services that need a leaving host their new placement. Their deployment may come later."""
        nodes = [node.id for node in self._record.look().nodes if node.host == host]

        def pinned(api: DockerApi) -> list[str]:
            return [one.name for node in nodes for one in needed_services(self._ctx, self._cluster, host, api, node)]

        for name in self._record.ask(pinned):
            if (wanted := self.wanted_constraints().get(name)) is not None:
                self._record.constrain(name, own=wanted)

    def _update_placement(self, host: str) -> None:
        """Give the services that stay on a host their new placement, if the host would no longer meet the old one.

        Otherwise Swarm rejects their tasks, and starts the next ones without waiting until those have stopped.
        """
        for service in self._needing_new_placement(host):
            self._record.constrain(service.name, own=service.constraints)

    def _needing_new_placement(self, host: str) -> list[Consumer]:
        """Return the services with volumes on a host that will meet their new placement, but not the running one."""
        seen = self._record.look()
        bound = seen.bound_to([name for name, one in seen.bindings.items() if one.host == host])
        if not bound:
            return []
        live = {one.name: one for one in seen.consumers if one.name in bound}
        place = next(one for one in list_hosts(self._ctx, self._cluster, seen) if one.name == host)
        return [
            wanted
            for wanted in read_declared(self._ctx, self._cluster).services
            if wanted.name in live and place.fits([wanted]) and not place.fits([live[wanted.name]])
        ]

    def _refuse_without_deployment(self, host: str) -> None:
        """Refuse a change of a host that would move volumes only because their deployment was refused."""
        if self._cluster in self._notes.refused and (services := self._needing_new_placement(host)):
            names = ", ".join(service.name for service in services)
            raise PlanRefused(
                f"its node is not changed, because the deployment of the new placement of {names} was refused",
                host=host,
                next_step="correct the cause of that refusal, and run `pulumi up` again",
            )

    def _use(self, swarm: str | None, *peers: str) -> None:
        self._record = Record(self._ctx, self._cluster, swarm, peers)

    def _use_recorded_swarm(self) -> None:
        with open_record(self._ctx, self._cluster) as consul:
            birth = consul.read()
        self._use(birth.swarm if birth else None)

    def _find(self, members: tuple[str, ...]) -> bool:
        """Use the swarm of these hosts. Return False if no manager answers."""
        with ReachableManagers(self._ctx, "", peers=members).open(None) as found:
            if found:
                self._use(found[1].swarm, found[0].host)
            return found is not None

    def _wanted(self, seen: SwarmVolumes | None = None) -> list[Consumer]:
        services = read_declared(self._ctx, self._cluster, seen).services
        if self._cluster not in self._notes.refused:
            return services
        live = {service.name: service.constraints for service in self._record.look().consumers}
        return [replace(service, constraints=live.get(service.name, service.constraints)) for service in services]

    def _groups(self, seen: SwarmVolumes) -> list[Group]:
        return groups_of(self._ctx, self._cluster, seen, seen.managed(self._wanted(seen)))

    def _bind(self, wanted: Collection[Consumer] | None = None, *, hosts: Collection[str] = ()) -> Review:
        """Call :func:`bind`, and forget the volumes that the user has deleted and that no service needs."""
        now = bind(self._record, wanted, hosts=hosts)
        self._note_rivals(now)
        self._drop_unasked(now.seen.unasked & accounted_for(now))
        gone = {name for name in now.seen.bindings if now.is_deleted(name)}
        if gone and (gone := gone - {name for one in self._wanted(now.seen) for name in one.volumes}):
            self._record.write(dict.fromkeys(gone))
            self._record.label()
            return bind(self._record, wanted, hosts=hosts)
        return now

    def _note_rivals(self, now: Review) -> None:
        """Remember different copies, so that the death of one host does not decide between them."""
        place = self._ctx.fleet, self._cluster, self._ctx.folder
        known = recall(self._ctx, self._cluster, witnesses_of(now.seen))
        rivals = {name: hosts for name, hosts in known.rivals.items() if name not in now.found}
        for name, doubt in now.doubts.items():
            if len(hosts := {one.host for one in doubt.copies if one.kind is DATA}) > 1:
                rivals[name] = tuple(sorted(hosts))
        if rivals != known.rivals:
            known = replace(known, rivals=rivals)
            write_known(*place, known)
        share(self._ctx, self._cluster, now.seen, known)

    def _drop_unasked(self, hosts: frozenset[str]) -> None:
        if hosts:
            self._record.write_unasked(self._record.look().unasked - hosts)

    @contextmanager
    def _placed(self, host: str, *, leaving: str = "") -> Iterator[None]:
        """Place the volumes of a host, then run the block with the lock."""
        ctx, record = self._ctx, self._record

        def step() -> Pending | None:
            if not leaving:
                self._refuse_without_deployment(host)
            now = self._bind(hosts=[host])
            refuse(ctx, [*dict.fromkeys((*now.doubts_about(host), *roaming(now, host)))])
            here = {name for name, one in now.seen.bindings.items() if one.host == host}
            here |= misplaced(record, now, changing=host)
            groups = [group for group in (self._groups(now.seen) if here else ()) if here & {*group.volumes}]
            if leaving:
                before_departure(record, now, groups, host)
            if pending := place_groups(record, now, groups, leaving=leaving):
                return pending
            if leaving in self._notes.erased:
                seen = record.look()
                doubts = erased_data(ctx, host, ctx.access(host), {self._cluster: seen}, leaving=True)
                if doubts and (busy := [one.host for one in seen.bindings.values() if is_busy(ctx, one.host)]):
                    return Pending(f"{busy[0]} is being changed, and may have the current copy of a volume")
                refuse(ctx, doubts)
            return None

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

    def _unmark(self, seen: SwarmVolumes, volumes: Collection[str]) -> None:
        """Remove the markers of volumes that have become disposable, so that no guard protects them later."""
        hosts = {name: seen.bindings[name].host for name in volumes}
        census = take_census(self._ctx, hosts.values())
        for name, host in sorted(hosts.items()):
            if census.is_running(host) and census.usable(name, host):
                Volume(self._ctx, host, name).mark(DATA, None)

    def _reopen(self, seen: SwarmVolumes, wanted: Collection[Consumer]) -> None:
        """Let services that are not bound start on hosts with a stale copy, without its data."""
        names = {name for one in wanted for name in (*one.disposable, *(one.volumes if one.obstacle else ()))}
        census = take_census(self._ctx, [node.host for node in seen.nodes] if names else ())
        for host, stock in census.stocks.items():
            for name in sorted(names & stock.closed) if stock.running else ():
                Volume(self._ctx, host, name).reopen()

    def _remember(self, *, ask_hosts: bool = False) -> Known:
        """Note where the data is, in the data directory and on the witnesses."""
        seen = self._record.look()
        known = self._survey(seen, ask_hosts=ask_hosts)
        share(self._ctx, self._cluster, seen, known)
        return known

    def _survey(self, seen: SwarmVolumes, *, ask_hosts: bool) -> Known:
        last = recall(self._ctx, self._cluster, witnesses_of(seen))
        known = survey(self._ctx, self._cluster, seen, last, ask_hosts=ask_hosts)
        write_known(self._ctx.fleet, self._cluster, self._ctx.folder, known)
        return known
