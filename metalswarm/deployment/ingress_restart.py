"""New tasks for services whose published ports the nodes do not forward. The services keep their settings."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from threading import Event

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.deployment.manager import services_named, write_spec
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState
from metalswarm.model.task import Task, forced_updates
from metalswarm.swarm.managers import Managers, any_manager
from metalswarm.swarm.supervision.durations import own_update_seconds
from metalswarm.wait import Pending, wait_until

_NO_NODE = "node.id==none"
_DONE = ServiceState(Phase.RUNS)

_Judge = Callable[[Service, Sequence[Task]], ServiceState]
"""Gets a service and its running tasks."""


class Restart:
    """One restart of some services. Both ways return the services for which it has failed."""

    def __init__(self, ctx: Context, cluster: str, managers: Managers, names: Collection[str]) -> None:
        self._ctx, self._cluster, self._managers = ctx, cluster, managers
        with managers() as api:
            services, nodes = services_named(api, names), len(api.nodes())
            tasks = [task for task in running_tasks(api, services) if task.is_serving]
        self._before = {service.name: service for service in services}
        self._counts = {service.name: len(tasks_of(service, tasks)) for service in services}
        longest = max((own_update_seconds(service, nodes) for service in services), default=0)
        self._seconds = ctx.fleet.deadlines.swarm + longest

    def await_old_tasks(self) -> None:
        """Wait for the tasks that are stopping. A node changes its rules again when such a task has ended."""
        self._await("the old tasks have stopped", _have_left)

    def in_turn(self) -> dict[str, ServiceState]:
        """Replace the tasks at the pace of each service's updates, so that ports which work stay open."""
        self.await_old_tasks()
        self._announce("replacing the tasks")
        self._update(Service.restarted)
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
            for service in self._before.values():
                write_spec(ctx, managers, service)

    def _announce(self, act: str) -> None:
        for name in sorted(self._before):
            self._ctx.run.progress(f"{self._cluster}: {act} of service {name}, to open its published ports")
            self._ctx.run.record(Action(Verb.UPDATE_SERVICE, self._cluster, name))

    def _update(self, edit: Callable[[Service], Service]) -> None:
        """Give each service an edit of the spec that it had before this restart."""
        for service in self._before.values():
            write_spec(self._ctx, self._managers, edit(service))

    def _await(self, what: str, judge: _Judge) -> dict[str, ServiceState]:
        def probe() -> dict[str, ServiceState] | Pending:
            with self._managers() as api:
                services = services_named(api, self._before)
                tasks = running_tasks(api, services)
            states = {service.name: judge(service, tasks_of(service, tasks)) for service in services}
            failures = {name: ServiceState(Phase.FAILS, str(state)) for name, state in states.items() if state != _DONE}
            waiting = [f"{name}: {state}" for name, state in states.items() if state.phase is Phase.STARTS]
            return Pending("; ".join(waiting), last=failures) if waiting else failures

        deadline = self._ctx.run.deadline(self._seconds)
        return wait_until(what, probe, deadline=deadline, passing=PASSING_ERRORS)

    def _are_new(self, service: Service, running: Sequence[Task]) -> ServiceState:
        if service.has_failed_update:
            return ServiceState(Phase.FAILS, "the tasks that were to open its published ports have failed")
        wanted, serving = self._counts[service.name], [task for task in running if task.is_serving]
        new = sum(forced_updates(task.template) == forced_updates(service.template) for task in serving)
        # Swarm completes an update without the task of a global service on a paused node.
        if new == len(serving) >= wanted or service.update_state == "completed":
            return _DONE
        return ServiceState(Phase.STARTS, f"{new} of {wanted} new tasks run")


def _have_left(_service: Service, running: Sequence[Task]) -> ServiceState:
    leaving = sum(not task.is_serving for task in running)
    return ServiceState(Phase.STARTS, f"{leaving} still running") if leaving else _DONE


def _have_ended(_service: Service, running: Sequence[Task]) -> ServiceState:
    return ServiceState(Phase.STARTS, f"{len(running)} still running") if running else _DONE


def _without_tasks(service: Service) -> Service:
    return service.with_constraints([*service.constraints, _NO_NODE]) if service.is_per_node else service.scaled(0)


def running_tasks(api: DockerApi, services: Sequence[Service]) -> list[Task]:
    """Return the tasks that run, including those that are stopping. A task on a dead node only keeps that state."""
    tasks = api.service_tasks(service.id for service in services)
    ready = {node.id for node in api.nodes() if node.ready}
    return [task for task in tasks if task.state == "running" and task.node in ready]


def tasks_of(service: Service, tasks: Sequence[Task]) -> list[Task]:
    return [task for task in tasks if task.service == service.id]
