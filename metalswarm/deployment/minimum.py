"""The guard before the release of a service with a minimum of healthy replicas. Swarm's updates do not know it."""

from collections.abc import Iterator, Sequence, Set

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.min_replicas import minimums_in, plan_guard
from metalswarm.compose.syntax.service import declared_service
from metalswarm.context import Context
from metalswarm.deployment.drift import is_as_recorded
from metalswarm.deployment.manager import services_named
from metalswarm.deployment.paused import has_version
from metalswarm.deployment.plan import StackPlan
from metalswarm.deployment.record import Scope
from metalswarm.errors import ClusterError
from metalswarm.model.finding import Cure, Finding
from metalswarm.model.labels import MIN_REPLICAS
from metalswarm.model.replicas import Health
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.swarm.health.patience import with_longer_wait
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.redundancy.count import MAY_WORK, Redundancy
from metalswarm.swarm.redundancy.guard import (
    Awaited,
    Stalled,
    await_replicas,
    changing_hosts,
    checkups_of,
    restart_unlisted,
)
from metalswarm.swarm.redundancy.observe import count_replicas
from metalswarm.swarm.supervision.arrivals import arriving_hosts


def recreated_with_minimum(plan: StackPlan) -> Iterator[Finding]:
    """Yield a refusal for each such service that Docker can only remove and create again."""
    wanted = {name for stack in plan.stacks for name in minimums_in(stack.name, stack.document)}
    for name in sorted(wanted.intersection(plan.services.values())):
        yield Finding.fault(
            "minimum-recreated",
            f"service {name}",
            f"service {name} would lose all replicas at once, because its mode or one of its networks changes",
            Cure(f"undo that edit. To accept the outage, remove the label {MIN_REPLICAS} of {name} for one update"),
        )


class ReleaseGuard:
    """The services of one stage that have a minimum in their files."""

    def __init__(self, ctx: Context, cluster: str, managers: Managers, stage: Deployment, scope: Scope) -> None:
        self._ctx, self._cluster, self._managers, self._scope = ctx, cluster, managers, scope
        self._minimums = minimums_in(stage.name, stage.document)
        self._wanted = {f"{stage.name}_{name}": service for name, service in stage.document["services"].items()}

    def await_catch_up(self) -> None:
        """Wait while the missing replicas are on their way."""
        health = TaskHealth(self._ctx)

        def awaited() -> Awaited:
            # Read first, because a host that arrives in between would be in neither answer.
            with self._managers() as api:
                coming = {*changing_hosts(self._ctx), *arriving_hosts(self._ctx, self._cluster, api)}
            if short := self._without_spare():
                with self._managers() as api:
                    restart_unlisted(health, api, short)
            is_worthwhile = all(count.is_catching_up(coming) for count in short)
            return Awaited(short if is_worthwhile else (), _describe(short), coming)

        if self._minimums:
            try:
                await_replicas(self._ctx, self._cluster, "its services have a replica to spare", awaited)
            except Stalled as stall:
                self.check(stall)

    def check(self, stall: Stalled | None = None) -> None:
        """Raise an error if the release may stop a replica that is needed.

        :param stall: what has ended the wait for more replicas.
        """
        if short := self._without_spare():
            names, cure = ", ".join(count.service.name for count in short), "; ".join(map(_cure, short))
            if not any(count.is_last(host) for count in short for host in count.replicas):
                cure += f". To release it anyway, lower or remove its label {MIN_REPLICAS}"
            raise ClusterError(
                f"{names} was not released, because that may leave too few healthy replicas",
                seen=f"{stall.what}: {stall.seen}" if stall else _describe(short),
                next_step=with_longer_wait(cure, checkups_of(short)) if stall else cure,
            )

    def _without_spare(self) -> list[Redundancy]:
        if not self._minimums:
            return []
        with self._managers() as api:
            swarm = api.snapshot(services_named(api, self._minimums))
        # Only the label in the file counts, so that one edit can lower it and release the service.
        return [count for count in count_replicas(self._ctx, self._minimums, swarm) if self._falls_short(count, swarm)]

    def _falls_short(self, count: Redundancy, swarm: Snapshot) -> bool:
        """New constraints and a lower number of replicas stop their tasks at once. Other changes stop one at a time."""
        service = count.service
        wanted = declared_service(service.name, self._wanted[service.name])
        placed, working = service.with_constraints(wanted.constraints), count.hosts(*MAY_WORK)
        staying = working & {node.host for node in swarm.nodes if placed.fits(node)}
        healthy = staying & count.hosts(Health.HEALTHY)
        serving = (task for task in swarm.tasks_of(service.name) if task.is_serving)
        called_running = {swarm.node_hosts.get(task.node, "") for task in serving}
        kept = _kept_after_scaling(service, wanted.scale, healthy, called_running)
        replaces, removes = bool(staying & self._replaced(service, swarm)), staying != working or kept < len(healthy)
        return plan_guard(service.name, count.minimum, replaces=replaces, removes=removes, kept=kept) is not None

    def _replaced(self, service: Service, swarm: Snapshot) -> set[str]:
        """Return the hosts whose task is not known to have the wanted version, as it has after a failed release."""
        kept = [version.container for version in self._wanted_versions(service)]
        current = (task for task in swarm.tasks_of(service.name) if task.wanted == "running")
        return {swarm.node_hosts.get(task.node, "") for task in current if task.container not in kept}

    def _wanted_versions(self, service: Service) -> list[Service]:
        """Return the service's present or previous settings, if they have the containers that its file asks for."""
        name, scope = service.name, self._scope
        versions = filter(None, (service, service.previous))
        wanted = [version for version in versions if has_version(version, self._wanted[name])]
        if is_as_recorded(service, scope.recorded.get(name, ""), self._ctx.credentials.seed()):
            return wanted if name in scope.restarts else [service]
        # A change by hand keeps the version label, so the label says nothing if both have it.
        return wanted if len(wanted) == 1 else []


def _kept_after_scaling(service: Service, replicas: int, healthy: Set[str], called_running: Set[str]) -> int:
    """Return how many healthy replicas are certain to stay. Swarm may keep any task that it calls running.

    :param replicas: the new number.
    :param healthy, called_running: hosts.
    """
    if replicas >= (service.replicas or 0):
        return len(healthy)
    return min(len(healthy), replicas - len(called_running - healthy))


def _cure(count: Redundancy) -> str:
    if count.has_spare and count.hosts(Health.HEALTHY) == count.replicas.keys():
        return f"change `placement` of {count.service.name} in several updates, first to add its new hosts"
    return f"{count.cure}. After a failed release, first go back to the files that the healthy replicas run"


def _describe(counts: Sequence[Redundancy]) -> str:
    return "; ".join(f"{count.service.name} has {count.describe()}" for count in counts)
