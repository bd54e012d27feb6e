"""Releases are judged where visitors arrive: by a trial before a routed service changes, and by the proxies after."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from threading import Event

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.routes import is_routed, service_labels
from metalswarm.compose.services.trials import plan_trial
from metalswarm.compose.syntax.service import declared_service
from metalswarm.context import Context
from metalswarm.deployment.deploy import read_stacks
from metalswarm.deployment.manager import deploy_stack
from metalswarm.deployment.restore import restore_service
from metalswarm.errors import ClusterError
from metalswarm.features.https.confirmation import CHECK_PROXIES, Confirmation, routing_labels
from metalswarm.features.https.probes import Probes
from metalswarm.features.https.program.routes import PROXY_SERVICE, declared_ports, is_enabled, proxy_address
from metalswarm.features.https.trial import Candidate, Trial
from metalswarm.features.https.trial_service import (
    deploy_labels,
    keeps_image,
    trial_name,
    trial_settings,
)
from metalswarm.masking import masked_output
from metalswarm.model.entries import Entry
from metalswarm.model.finding import Finding
from metalswarm.model.service import Service
from metalswarm.parallel import in_parallel
from metalswarm.wait import Pending, wait_until

# One task may be on a dead host.
_ASKED_TASKS = 3


class _Doubts(set[tuple[str, str]]):
    """The cluster and name of each service whose release has passed in this run, although its routes had a fault."""


class RouteGate:
    """The :class:`metalswarm.deployment.gate.Gate` of a Docker stack. Without `https`, it does nothing.

    :param after_failure: the last update has failed, possibly for a route of a stack that is not deployed again.
    """

    def __init__(
        self, ctx: Context, cluster: str, root: Path, warn: Callable[[str], None], *, after_failure: bool = False
    ) -> None:
        self._ctx, self._cluster, self._root, self._warn = ctx, cluster, root, warn
        self._after_failure = after_failure
        self._trials: set[str] = set()
        self._replaced: list[Service] = []  # services whose visitors go to a trial, as they were before the release

    @cached_property
    def _probes(self) -> Probes:
        return Probes(self._ctx, self._cluster)

    def watches(self, stack: Deployment) -> bool:
        return bool(self._routed(stack))

    def admit(self, stage: Deployment, resolve: str) -> dict[str, Finding]:
        if not (candidates := self._candidates(stage)):
            return {}
        trials = self._create_trials(stage, candidates, resolve)
        verdicts = in_parallel(lambda name: trials[name].judge(), trials)
        for name in candidates:
            if trials[name].serves:
                self._replaced.append(candidates[name].current)
            else:
                self._remove(f"{stage.name}_{trial_name(stage.name, name)}")
        return {candidates[name].name: problem for name, problem in verdicts.items() if problem}

    def confirm(self, stack: Deployment, deployed: Collection[str], before: Sequence[Service]) -> dict[str, Finding]:
        routed = {f"{stack.name}_{name}": service for name, service in self._routed(stack).items()}
        if not (labels := {name: deploy_labels(service) for name, service in routed.items() if name in deployed}):
            return {}
        existing = {service.name: service for service in before}
        confirmation = Confirmation(self._ctx, self._cluster, self._probes, labels, existing)
        problems = confirmation.judge(self._names_of_other_stacks(stack.name), self._warn)
        self._ctx.shared(_Doubts).update((self._cluster, name) for name in confirmation.doubts)
        return problems

    def review(self, before: Sequence[Service], judged: Collection[str]) -> dict[str, Finding]:
        if self._ctx.fleet.clusters[self._cluster].https is None:
            return {}
        with self._probes.managers() as api:
            now = {service.name: service for service in api.services()}
        own = {f"{stack}_{name}" for stack, name in self._routed_services()}
        asked = {name for name in own if (self._cluster, name) in self._ctx.shared(_Doubts)}
        if self._after_failure or any(_affects_others(service, now.get(service.name)) for service in before):
            asked |= own.difference(judged)
        if not (labels := {name: now[name].labels for name in sorted(asked.intersection(now))}):
            return {}
        return Confirmation(self._ctx, self._cluster, self._probes, labels, {}).review(self._warn)

    def _routed_services(self) -> Iterator[tuple[str, str]]:
        for stack, normal in read_stacks(self._ctx, self._cluster, self._root).normal.items():
            yield from ((stack, name) for name, one in (normal.get("services") or {}).items() if is_routed(one))

    def close(self) -> None:
        if not self._trials:
            return
        # A trial must not outlive a cancelled update.
        self._ctx = self._ctx.with_run(replace(self._ctx.run, cancel=Event()))
        self._probes = Probes(self._ctx, self._cluster)
        for old in self._replaced:
            self._restore_if_paused(old)
        for name in sorted(self._trials):
            self._remove(name)

    def _restore_if_paused(self, old: Service) -> None:
        """Undo a paused update, because its labels name a port that the remaining old tasks lack."""
        with self._probes.managers() as api:
            new = api.service(old.name)
        if new is None or new.update_state != "paused":
            return
        if new.container != old.container:
            self._warn(f"{old.name} is rolled back, because its update has paused and its old tasks lack the new port")
            restore_service(self._ctx, self._cluster, self._probes.managers, old, new)

    def _routed(self, stack: Deployment) -> dict[str, Entry]:
        if self._ctx.fleet.clusters[self._cluster].https is None:
            return {}
        return {name: service for name, service in stack.document["services"].items() if is_routed(service)}

    def _candidates(self, stage: Deployment) -> dict[str, Candidate]:
        """Return the services that a proxy reaches now, by their names in the stack."""
        if not (routed := self._routed(stage)):
            return {}
        with self._probes.managers() as api:
            services = {service.name: service for service in api.services()}
        running = {name: service for name in routed if (service := services.get(f"{stage.name}_{name}"))}
        if PROXY_SERVICE not in services:
            return {}
        candidates = in_parallel(lambda name: self._candidate(running[name], routed[name]), running)
        return {name: candidate for name, candidate in candidates.items() if candidate}

    def _candidate(self, current: Service, service: Entry) -> Candidate | None:
        labels, wanted = deploy_labels(service), declared_service(current.name, service)
        former, ports = ({*declared_ports(given).values()} for given in (current.labels, labels))
        if not (is_enabled(current.labels) and ports and (plan_trial(wanted) or ports - former)):
            return None
        if not (tasks := [*filter(proxy_address, self._probes.serving_tasks(current.name))][:_ASKED_TASKS]):
            return None

        def probe() -> set[int] | Pending:
            answer = self._probes.open_ports(tasks, former | ports)
            return Pending("none runs, or its manager is unreachable") if answer is None else answer

        # This update may be starting the proxies.
        what, deadline = f"a proxy can try {current.name}", self._ctx.run.deadline(self._ctx.fleet.deadlines.swarm)
        open_ports = wait_until(what, probe, deadline=deadline, next_step=CHECK_PROXIES)
        if not open_ports & former:
            return None
        return Candidate(current, tasks[0], labels, open_ports, wanted)

    def _create_trials(self, stage: Deployment, candidates: Mapping[str, Candidate], resolve: str) -> dict[str, Trial]:
        """Let Docker turn the new settings into services without tasks, which show whether the containers change."""
        ctx, services = self._ctx, stage.document["services"]
        names = {name: trial_name(stage.name, name) for name in candidates}
        copies = {names[name]: trial_settings(candidates[name].name, services[name]) for name in candidates}
        for copy in copies:  # a killed update may have left it, with its task
            self._remove(f"{stage.name}_{copy}")
        self._trials.update(f"{stage.name}_{copy}" for copy in copies)
        if all(keeps_image(candidates[name].current, services[name]["image"]) for name in candidates):
            resolve = "never"
        stack = replace(stage, document={**stage.document, "services": copies})
        if refusal := deploy_stack(ctx, self._cluster, self._probes.managers, stack, resolve):
            raise ClusterError(
                f"stack {stage.name} was not updated, because Docker refuses the trial of its new version",
                seen=masked_output(refusal).splitlines()[-1],
                next_step=f"correct {', '.join(sorted(candidates))} in the Compose files of that stack",
            )
        with self._probes.managers() as api:
            live = {service.name: service for service in api.services()}
        return {
            name: Trial(ctx, self._cluster, self._probes, candidate, live[f"{stage.name}_{names[name]}"])
            for name, candidate in candidates.items()
        }

    def _remove(self, service: str) -> None:
        with self._probes.managers() as api:
            api.service_remove(service)
        self._trials.discard(service)

    def _names_of_other_stacks(self, stack: str) -> set[str]:
        """Return the names of the middlewares and services of Traefik that they define."""
        others = (
            normal for name, normal in read_stacks(self._ctx, self._cluster, self._root).normal.items() if name != stack
        )
        services = (service for normal in others for service in (normal.get("services") or {}).values())
        keys = (key.split(".") for service in services for key in service_labels(service))
        return {key[3] for key in keys if len(key) > 4 and key[0] == "traefik" and key[2] != "routers"}


def _affects_others(before: Service, now: Service | None) -> bool:
    """Return True for changed proxies, and for a service whose routers or middlewares have changed or gone."""
    if before.name == PROXY_SERVICE:
        return now is not None and before.container != now.container
    return routing_labels(before.labels) != routing_labels(now.labels if now else {})
