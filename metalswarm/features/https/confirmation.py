"""The last step of a release with routes: the proxies are asked, and a change that they cannot serve is undone."""

import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.deployment.manager import update_service
from metalswarm.deployment.restore import restore_service
from metalswarm.features.https.containers import LONG_PATIENCE, SHORT_PATIENCE, Container
from metalswarm.features.https.managers import ask_proxies
from metalswarm.features.https.probes import Probes
from metalswarm.features.https.program.routes import (
    CLOSED,
    PARTLY_CLOSED,
    PROXY_SERVICE,
    REJECTED,
    RouteFault,
    declared_ports,
)
from metalswarm.features.https.status import Routes, route_finding
from metalswarm.model.finding import Cure, Finding
from metalswarm.model.labels import CERTIFICATES, DOMAIN
from metalswarm.model.service import Service
from metalswarm.wait import Pending, wait_until

CHECK_PROXIES = "run `metalswarm status`, which shows the state of the managers and of the service https_proxy"
_PROXY_SECONDS = 60.0
# Traefik reads the labels once a second. Until then, its answers are about the former labels.
_REFRESH_SECONDS = 2.0
_ROUTING_LABELS = ("traefik.", DOMAIN, CERTIFICATES)


class Confirmation:
    """The routed services of one release.

    :param labels: by service.
    :param before: the services that existed before the update, by name.
    """

    def __init__(
        self,
        ctx: Context,
        cluster: str,
        probes: Probes,
        labels: Mapping[str, Mapping[str, str]],
        before: Mapping[str, Service],
    ) -> None:
        self._ctx, self._cluster, self._probes = ctx, ctx.fleet.clusters[cluster], probes
        self._cluster_id, self._labels, self._before = cluster, labels, before
        self._faulty_since: float | None = None
        self.doubts: Collection[str] = ()
        """The services that :meth:`judge` has found with a fault or without a proxy."""

    def judge(self, foreign: Collection[str], warn: Callable[[str], None]) -> dict[str, Finding]:
        """Return the services that no proxy serves. No rollback cures the other faults.

        :param foreign: Traefik's names that the files of other Docker stacks define.
        """
        routes = self._await_routes()
        failures = {fault.service: fault for fault in reversed(routes.faults()) if is_failure(routes, fault, foreign)}
        self.doubts = {fault.service for fault in routes.faults()} if routes.reports() else {*self._labels}
        _warn_of(routes, warn)
        found = {name: self._explain(fault) for name, fault in sorted(failures.items())}
        problems = {name: self._undo(name, problem, failures[name].kind) for name, problem in found.items()}
        if undone := [name for name in problems if problems[name] != found[name]]:
            self._await_former_routes(undone)
        return problems

    def review(self, warn: Callable[[str], None]) -> dict[str, Finding]:
        """Return a lasting fault of each service, also if only some proxies have it."""
        routes = self._await_routes()
        if not (routes.are_sound or any(is_failure(routes, fault, ()) for fault in routes.faults())):
            routes = self._await_recovery()
        _warn_of(routes, warn)
        if not routes.reports():
            what = f"{self._cluster.name}: no proxy answers, so nothing serves {', '.join(sorted(self._labels))}"
            return {PROXY_SERVICE: Finding.fault("no-proxy", f"service {PROXY_SERVICE}", what, Cure(CHECK_PROXIES))}
        return {
            fault.service: self._explain(fault) if is_failure(routes, fault, ()) else routes.problem_of(fault)
            for fault in reversed(routes.faults())
        }

    def _await_recovery(self) -> Routes:
        """Swarm lists the tasks of a dead host for up to a minute, and this update may be restarting hosts."""
        ctx = self._ctx
        patience = ctx.run.deadline(LONG_PATIENCE)

        def probe() -> Routes | Pending:
            is_late = patience.passed and not ctx.slots.changing(self._cluster.hosts)
            routes = Routes(self._cluster.name, ask_proxies(ctx, self._cluster, self._labels))
            seen = next((fault.text for fault in routes.faults()), "no proxy answers")
            return routes if routes.are_sound or is_late else Pending(seen, last=routes)

        what = f"all proxies serve {', '.join(sorted(self._labels))}"
        return wait_until(what, probe, deadline=ctx.run.deadline(LONG_PATIENCE + ctx.fleet.deadlines.job))

    def _await_routes(self) -> Routes:
        run = self._ctx.run
        is_changed = any(
            routing_labels(labels) != routing_labels(self._former_labels(name)) for name, labels in self._labels.items()
        )
        refreshed, proxies = run.deadline(_REFRESH_SECONDS if is_changed else 0), run.deadline(_PROXY_SECONDS)

        def probe() -> Routes | Pending:
            is_current = refreshed.passed
            routes = Routes(self._cluster.name, ask_proxies(self._ctx, self._cluster, self._labels))
            if not routes.reports():
                return routes if proxies.passed else Pending("no proxy answers", last=routes)
            if faults := routes.faults():
                return routes if self._has_lasted(faults) else Pending(faults[0].text, last=routes)
            return routes if is_current else Pending("Traefik reads the new labels", last=routes)

        what = f"the proxies have judged the routes of {', '.join(sorted(self._labels))}"
        return wait_until(what, probe, deadline=run.deadline(_PROXY_SECONDS + LONG_PATIENCE))

    def _has_lasted(self, faults: Collection[RouteFault]) -> bool:
        if self._faulty_since is None:
            self._faulty_since = self._ctx.run.clock()
        waited = self._ctx.run.clock() - self._faulty_since
        return waited >= SHORT_PATIENCE and all(waited >= self._patience(fault) for fault in faults)

    def _patience(self, fault: RouteFault) -> float:
        container = self._container(fault)
        if container is None:
            return SHORT_PATIENCE
        former, current = (
            declared_ports(labels) for labels in (self._former_labels(fault.service), self._labels[fault.service])
        )
        return container.patience({fault.port} | {*former.values()} - {*current.values()})

    def _container(self, fault: RouteFault) -> Container | None:
        tasks = self._probes.serving_tasks(fault.service) if fault.kind == CLOSED else []
        return self._probes.container(tasks[0]) if tasks else None

    def _explain(self, fault: RouteFault) -> Finding:
        finding = route_finding(fault, fault.service)
        if container := self._container(fault):
            cure = Cure.from_text(container.cure(fault.service, fault.port))
            return replace(finding, text=f"{fault.text}; {container.cause()}", cure=cure)
        return finding

    def _undo(self, name: str, problem: Finding, kind: str = CLOSED) -> Finding:
        """Undo the change. A service without rollbacks may have changed its data, so only its labels go back."""
        old, managers = self._before.get(name), self._probes.managers
        with managers() as api:
            new = api.service(name)
        if old is None or new is None or old.id != new.id:
            return problem
        former = routing_labels(old.labels)
        has_new_labels = former != routing_labels(new.labels)
        has_new_version = old.container != new.container
        if has_new_version and new.rolls_back:
            is_back = restore_service(self._ctx, self._cluster_id, managers, old, new)
            result = "The service was rolled back" if is_back else "Its former version has not started again"
            return replace(problem, text=f"{problem.text}. {result}")
        if has_new_version and kind == REJECTED:  # the new containers stay, and may listen on other ports
            former |= {
                key: value for key, value in new.labels.items() if key in former and declared_ports({key: value})
            }
        if has_new_labels and former:
            update_service(self._ctx, managers, name, lambda service: _with_routing(service, former))
            return replace(problem, text=f"{problem.text}. The service has its former Traefik labels again")
        return problem

    def _await_former_routes(self, names: Collection[str]) -> None:
        """Wait until Traefik has read what was undone. A fault that lasts is no new error: the release has failed."""

        def probe() -> Pending | None:
            faults = Routes(self._cluster.name, ask_proxies(self._ctx, self._cluster, names)).faults()
            return Pending(faults[0].text, last=None) if faults else None

        what = f"the proxies serve {', '.join(names)} again"
        wait_until(what, probe, deadline=self._ctx.run.deadline(SHORT_PATIENCE))

    def _former_labels(self, name: str) -> Mapping[str, str]:
        return self._before[name].labels if name in self._before else {}


def _warn_of(routes: Routes, warn: Callable[[str], None]) -> None:
    for problem in routes.unknown():
        warn(f"{problem.text}\n  next: {problem.cure}")
    for warning in routes.warnings():
        warn(warning)


def is_failure(routes: Routes, fault: RouteFault, foreign: Collection[str]) -> bool:
    """Return False for the fault of a single host, and for a router that lacks a part of another Docker stack."""
    missing = re.search(r'"([^"@]+)@swarm" does not exist', fault.reason)
    is_everywhere = len(routes.hosts_with(fault)) == len(routes.reports())
    return is_everywhere and fault.kind != PARTLY_CLOSED and not (missing and missing[1].lower() in foreign)


def routing_labels(labels: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in labels.items() if key.lower().startswith(_ROUTING_LABELS)}


def _with_routing(service: Service, routing: Mapping[str, str]) -> Service:
    labels = service.labels
    return service.with_spec(Labels={key: labels[key] for key in labels.keys() - routing_labels(labels)} | {**routing})
