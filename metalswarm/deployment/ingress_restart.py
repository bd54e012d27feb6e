"""New tasks for services whose published ports the nodes do not forward. The services keep their settings."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import partial
from threading import Event

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.deployment.manager import services_named, update_service
from metalswarm.deployment.objects import Entry, id_of, name_of, update_status
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.swarm.managers import Managers, any_manager
from metalswarm.swarm.supervision.durations import (
    own_update_seconds,
)
from metalswarm.swarm.tasks.service_state import STOPPED, Phase, ServiceState
from metalswarm.wait import Pending, wait_until

_NO_NODE = "node.id==none"
_DONE = ServiceState(Phase.RUNS)

_Judge = Callable[[Entry, Sequence[Entry]], ServiceState]
"""Gets a service and its running tasks."""


class Restart:
    """One restart of some services. Both ways return the services for which it has failed."""

    def __init__(self, ctx: Context, cluster: str, managers: Managers, names: Collection[str]) -> None:
        self._ctx, self._cluster, self._managers = ctx, cluster, managers
        with managers() as api:
            entries, nodes = services_named(api, names), len(api.nodes())
            tasks = [*filter(is_wanted, running_tasks(api, entries))]
        self._specs = {name_of(entry): entry["Spec"] for entry in entries}
        self._counts = {name_of(entry): len(tasks_of(entry, tasks)) for entry in entries}
        longest = max((own_update_seconds(entry, nodes) for entry in entries), default=0)
        self._seconds = ctx.fleet.deadlines.swarm + longest

    def await_old_tasks(self) -> None:
        """Wait for the tasks that are stopping. A node changes its rules again when such a task has ended."""
        self._await("the old tasks have stopped", _have_left)

    def in_turn(self) -> dict[str, ServiceState]:
        """Replace the tasks at the pace of each service's updates, so that ports which work stay open."""
        self.await_old_tasks()
        self._announce("replacing the tasks")
        self._update(lambda spec: _with_template(spec, ForceUpdate=_counter(spec["TaskTemplate"]) + 1))
        failures = self._await("the tasks are replaced", self._are_new)
        self.await_old_tasks()
        return failures

    def all_at_once(self) -> dict[str, ServiceState]:
        """Stop all tasks before the first new one starts. Each node then writes all rules of the service again."""
        self._announce("stopping and starting all tasks")
        try:
            self._update(_without_tasks)
            self._await("all tasks have stopped", _have_ended)
        finally:
            self._restore()
        return self._await("the tasks run again", self._are_new)

    def _restore(self) -> None:
        """Give the services their tasks back, also if the run is cancelled."""
        ctx = self._ctx.with_run(replace(self._ctx.run, cancel=Event()))
        managers = any_manager(ctx, self._cluster)
        for _ in range(2):  # otherwise `docker service rollback` would go back to no tasks
            for name, spec in self._specs.items():
                update_service(ctx, managers, name, partial(lambda old, _entry: old, spec))

    def _announce(self, act: str) -> None:
        for name in sorted(self._specs):
            self._ctx.run.progress(f"{self._cluster}: {act} of service {name}, to open its published ports")
            self._ctx.run.record(Action(Verb.UPDATE_SERVICE, self._cluster, name))

    def _update(self, edit: Callable[[Entry], Entry]) -> None:
        """Give each service an edit of the spec that it had before this restart."""
        for name, spec in self._specs.items():
            update_service(self._ctx, self._managers, name, partial(lambda new, _entry: new, edit(spec)))

    def _await(self, what: str, judge: _Judge) -> dict[str, ServiceState]:
        def probe() -> dict[str, ServiceState] | Pending:
            with self._managers() as api:
                entries = services_named(api, self._specs)
                tasks = running_tasks(api, entries)
            states = {name_of(entry): judge(entry, tasks_of(entry, tasks)) for entry in entries}
            failures = {name: ServiceState(Phase.FAILS, str(state)) for name, state in states.items() if state != _DONE}
            waiting = [f"{name}: {state}" for name, state in states.items() if state.phase is Phase.STARTS]
            return Pending("; ".join(waiting), last=failures) if waiting else failures

        deadline = self._ctx.run.deadline(self._seconds)
        return wait_until(what, probe, deadline=deadline, passing=PASSING_ERRORS)

    def _are_new(self, service: Entry, running: Sequence[Entry]) -> ServiceState:
        state = update_status(service).get("State")
        if state in STOPPED:
            return ServiceState(Phase.FAILS, "the tasks that were to open its published ports have failed")
        wanted, serving = self._counts[name_of(service)], [*filter(is_wanted, running)]
        new = sum(_counter(task["Spec"]) == _counter(service["Spec"]["TaskTemplate"]) for task in serving)
        # Swarm completes an update without the task of a global service on a paused node.
        if new == len(serving) >= wanted or state == "completed":
            return _DONE
        return ServiceState(Phase.STARTS, f"{new} of {wanted} new tasks run")


def _have_left(_service: Entry, running: Sequence[Entry]) -> ServiceState:
    leaving = sum(not is_wanted(task) for task in running)
    return ServiceState(Phase.STARTS, f"{leaving} still running") if leaving else _DONE


def _have_ended(_service: Entry, running: Sequence[Entry]) -> ServiceState:
    return ServiceState(Phase.STARTS, f"{len(running)} still running") if running else _DONE


def _without_tasks(spec: Entry) -> Entry:
    if "Replicated" in spec["Mode"]:
        return {**spec, "Mode": {"Replicated": {"Replicas": 0}}}
    placement = spec["TaskTemplate"].get("Placement") or {}
    constraints = [*(placement.get("Constraints") or ()), _NO_NODE]
    return _with_template(spec, Placement={**placement, "Constraints": constraints})


def _with_template(spec: Entry, **changes: object) -> Entry:
    return {**spec, "TaskTemplate": {**spec["TaskTemplate"], **changes}}


def _counter(template: Entry) -> int:
    return int(template.get("ForceUpdate") or 0)


def ready_nodes(api: DockerApi) -> set[str]:
    return {node["ID"] for node in api.nodes() if node["Status"]["State"] == "ready"}


def running_tasks(api: DockerApi, services: Sequence[Entry]) -> list[Entry]:
    """Return the tasks that run, including those that are stopping. A task on a dead node only keeps that state."""
    tasks, ready = api.service_tasks([*map(id_of, services)]), ready_nodes(api)
    return [task for task in tasks if task["Status"]["State"] == "running" and task.get("NodeID") in ready]


def tasks_of(service: Entry, tasks: Sequence[Entry]) -> list[Entry]:
    return [task for task in tasks if task["ServiceID"] == id_of(service)]


def is_wanted(task: Entry) -> bool:
    return bool(task["DesiredState"] == "running")
