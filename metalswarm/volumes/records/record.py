"""Writes to a swarm: the bindings of its volumes, and the node labels and constraints that follow from them."""

import json
from collections.abc import Callable, Collection, Mapping, Sequence

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi, EngineRefused
from metalswarm.model.constraints import with_volumes
from metalswarm.model.labels import HERE, PINNED, VOLUME_LABEL
from metalswarm.model.service import Service
from metalswarm.model.volume import Binding
from metalswarm.settings.codec import encode
from metalswarm.swarm.labels import Changes, change_labels
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.tasks.forced_update import replace_tasks
from metalswarm.swarm.tasks.jobs import retire_before_update
from metalswarm.volumes.records.hosts import RunNotes
from metalswarm.volumes.records.observe import UNASKED_LABEL, SwarmVolumes, consumer_of, observe, read_bindings
from metalswarm.wait import Pending, wait_until


class Record:
    """The volumes of one cluster. Each call waits for a manager, and can be repeated. Use it in one thread.

    :param swarm: its ID. A host that joins the cluster may still be a manager of another swarm.
    :param peers: more hosts that know its managers.
    """

    def __init__(self, ctx: Context, cluster: str, swarm: str | None, peers: tuple[str, ...] = ()) -> None:
        self.ctx, self.cluster, self.swarm, self.peers = ctx, cluster, swarm, peers
        self._managers = ReachableManagers(ctx, cluster, peers=peers)

    def ask[T](self, call: Callable[[DockerApi], T | Pending]) -> T:
        """Call a manager. Repeat the call after an election, or after a simultaneous change."""

        def probe() -> T | Pending:
            with self._managers.open(self.swarm) as found:
                try:
                    return call(found[0]) if found else Pending(self._managers.seen)
                except EngineRefused as error:
                    if error.is_outdated:
                        return Pending("another change is in progress")
                    raise

        return wait_until(
            f"a manager of {self.cluster} answers",
            probe,
            deadline=self.ctx.run.deadline(self.ctx.fleet.deadlines.swarm),
            next_step=self._managers.next_step,
            passing=PASSING_ERRORS,
        )

    def look(self) -> SwarmVolumes:
        return self.ask(lambda api: observe(api, self.ctx.fleet, self.cluster))

    def write(self, bindings: Mapping[str, Binding | None]) -> None:
        """Change bindings in one transaction. None deletes one."""
        changes = {
            f"{VOLUME_LABEL}{name}": json.dumps(encode(binding)) if binding else None
            for name, binding in bindings.items()
        }
        if changes:
            self._change_labels(changes)

    def write_unasked(self, hosts: Collection[str]) -> None:
        """Store the hosts whose volumes are unknown since the swarm was restored."""
        self._change_labels({UNASKED_LABEL: " ".join(sorted(hosts)) or None})

    def _change_labels(self, changes: Changes) -> None:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.swarm)
        self.ask(lambda api: change_labels(api, lambda _: changes, deadline))

    def label(self, *, without: Collection[str] = ()) -> None:
        """Give each node the labels of its volumes, and no others.

        :param without: volumes whose label no node gets, which stops their services.
        """

        def call(api: DockerApi) -> None:
            bindings = {name: one for name, one in read_bindings(api).items() if name not in without and not one.source}
            for node in api.nodes():
                labels = {key: value for key, value in node.labels.items() if not key.startswith(VOLUME_LABEL)}
                labels |= {f"{VOLUME_LABEL}{name}": HERE for name, one in bindings.items() if one.node == node.id}
                if labels != node.labels:
                    spec = {**node.spec, "Labels": labels}
                    retire_before_update(api, node.id, spec)
                    api.node_update(node, spec)

        self.ask(call)

    def restart(self, service: str) -> None:
        """Replace the tasks of a service."""

        def call(api: DockerApi) -> bool | Pending:
            current = api.service(service)
            return current is None or replace_tasks(api, current) or Pending(f"{service} is being updated")

        self.ask(call)

    def stop(self, service: str) -> None:
        """Scale a service to no replicas."""

        def call(api: DockerApi) -> None:
            if (current := api.service(service)) and current.replicas:
                api.service_update(current.scaled(0))
                self.ctx.run.record(Action(Verb.UPDATE_SERVICE, self.cluster, service))

        self.ask(call)

    def edit(self, service: str, change: Callable[[Service], Service | None]) -> None:
        """Change a service, if it still exists. `change` returns None for no change."""

        def call(api: DockerApi) -> None:
            if (current := api.service(service)) and (changed := change(current)):
                api.service_update(changed)

        self.ask(call)

    def pin(self, service: str) -> None:
        """Give a service the label of a pin, which restarts no task. Jobs are left out, as in :meth:`constrain`."""
        self.edit(service, lambda current: None if current.replicas is None else current.with_labels({PINNED: "true"}))

    def constrain(self, service: str, *, volumes: Collection[str] = (), own: Sequence[str] | None = None) -> None:
        """Change the constraints of a service. Swarm keeps a task whose node meets them.

        The writer of a volume that is not shared becomes stop-first.
        Jobs are left to the next deployment of their stack, because each update runs them again.

        :param volumes: more volumes to bind it to.
        :param own: replace the user's constraints.
        """

        def change(current: Service) -> Service | None:
            if current.replicas is None:
                return None
            wanted = with_volumes(current.constraints if own is None else own, {*current.bound_volumes, *volumes})
            if with_volumes(wanted) != with_volumes(current.constraints):
                self.ctx.shared(RunNotes).placed_early.add(self.cluster)
            if wanted == current.constraints:
                return None
            placed = current.with_constraints(wanted)
            if current.starts_first and consumer_of(current).exclusive:
                placed = placed.with_spec(UpdateConfig={**current.spec["UpdateConfig"], "Order": "stop-first"})
            return placed

        self.edit(service, change)
