"""The lines of a preview that describe changes of Docker stacks, what cannot be undone first."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from metalswarm.actions import Action, Step, Verb, named
from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.previews.recorded import recorded_service, recorded_services
from metalswarm.compose.previews.sites import Site, describe_outage, describe_removal, sites_in
from metalswarm.compose.remarks import subject_of
from metalswarm.compose.services.min_replicas import describe_hosts, describe_recreation, plan_guard
from metalswarm.compose.services.routes import NETWORK
from metalswarm.compose.services.schedules import describe_schedule
from metalswarm.compose.services.trials import plan_trial
from metalswarm.compose.syntax.names import WORKLOADS
from metalswarm.model.entries import part
from metalswarm.model.finding import Finding, Severity
from metalswarm.model.labels import SCHEDULE_LABEL, STAYS_WITH
from metalswarm.model.service import Service

ALL_DEFAULTS = "all_defaults"
"""Key of a stack's plan. The plans of release 0.6 lack it, and some defaults that their services may have."""
_UNRECORDED = frozenset(("stop_grace_period", "healthcheck", "deploy.update_config"))

_SERVICE_VERBS = (Verb.CREATE_SERVICE, Verb.UPDATE_SERVICE, Verb.REMOVE_SERVICE, Verb.OUTAGE)

Plans = Mapping[str, Mapping[str, Any]]
"""Plans by stack, as :meth:`metalswarm.compose.prepare.Prepared.plan` returns them."""

_Objects = Mapping[str, Mapping[str, Mapping[str, Any]]]

# Source: swarmkit, manager/orchestrator/task.go (IsTaskDirty). Changes of these settings restart no task.
_OUTSIDE_TASKS = ("deploy.labels", "deploy.replicas", "deploy.update_config", "deploy.rollback_config")
_CONSTRAINTS = frozenset(("deploy.placement.constraints", STAYS_WITH))
_OUTSIDE_CONTAINERS = ("deploy.", "networks", "ports", STAYS_WITH)


@dataclass(frozen=True)
class StacksUpdate:
    """Docker stacks of a cluster before and after an update.

    :ivar last: plans of the last update.
    :ivar findings: of the prepared stacks. Of unchanged stacks, only warnings are shown.
    :ivar registered: services that release 4067d1b created, if no stack was deployed since then.
    :ivar drifted: services that were changed or removed by hand.
    :ivar tried: services of deployments that did not finish; None if the last one did.
    :ivar logins: the logins of registries have changed, so all stacks are deployed.
    :ivar unfinished: stacks whose last release did not finish, with the image that each service was to get.
    :ivar unreleased: stacks in `last` of which no release has succeeded.
    """

    last: Plans
    now: Plans
    findings: tuple[Finding, ...] = ()
    registered: tuple[str, ...] = ()
    drifted: tuple[str, ...] = ()
    tried: tuple[str, ...] | None = None
    logins: bool = False
    unfinished: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    unreleased: frozenset[str] = frozenset()

    def losses(self) -> Iterator[Step]:
        """Describe what is removed or interrupted."""
        yield from self._upgrade()
        old, new = self._old, self._new
        for stack in sorted(self.last.keys() - self.now.keys()):
            if not self._is_known(stack):
                yield Step(f"stack {stack} is removed with its services", named([f"{stack}_*"], Verb.REMOVE_SERVICE))
        if extra := sorted({*(self.tried or ())} - {*old["services"], *new["services"]}):
            text = f"{_several('service', extra)} may be left from the last update, and will then be removed"
            yield Step(text, may=named(extra, Verb.REMOVE_SERVICE))
        yield from self._removals()
        for network in self._replaced:
            keys = _changed(old["networks"][network], new["networks"][network])
            yield Step(f"network {network} is replaced ({', '.join(keys)})")
        yield from self._outages()
        yield from self._guarded_releases()
        for volume, options in old["volumes"].items():
            if options != new["volumes"].get(volume, options):
                yield Step(f"volume {volume} keeps its old options on hosts that have it, until you remove it there")

    def _guarded_releases(self) -> Iterator[Step]:
        replaced = {*self.restarted, *self._unsettled}
        thinned = {service.name for service in self._kept_services if service.may_lose_tasks}
        for name, minimum in _minimums(self.now).items():
            if name in self.recreated:
                yield Step(describe_recreation(name))
            elif step := plan_guard(name, minimum, replaces=name in replaced, removes=name in thinned):
                yield step

    def guarded_hosts(self) -> Iterator[Step]:
        """Describe what the hosts of services with a minimum wait for. A host may change before the deployment."""
        for service, minimum in sorted({**_minimums(self.last), **_minimums(self.now)}.items()):
            yield Step(describe_hosts(service, minimum))

    def _removals(self) -> Iterator[Step]:
        old, new = self._old, self._new
        joined = {network for service in new["services"].values() for network in service["networks"]}
        for kind in ("service", "network", "secret", "config", "volume"):
            gone = sorted(old[f"{kind}s"].keys() - new[f"{kind}s"].keys() - (joined if kind == "network" else set()))
            if gone:
                is_, its = ("are", "their") if len(gone) > 1 else ("is", "its")
                after = f"no longer used; the hosts keep {its} data" if kind == "volume" else "removed"
                removed = named(gone, Verb.REMOVE_SERVICE) if kind == "service" else ()
                domains = describe_removal(gone, sites_in(self.last), self._sites) if kind == "service" else ""
                yield Step(f"{_several(kind, gone)} {is_} {after}{domains}", removed)

    def _outages(self) -> Iterator[Step]:
        for service in self._kept_services:
            stops = named([service.name], Verb.UPDATE_SERVICE, Verb.OUTAGE)
            again = named([service.name] if service.is_recreated else [], Verb.REMOVE_SERVICE)
            if (schedule := service.will.get(SCHEDULE_LABEL)) and (service.ends or service.interrupted):
                text = f"service {service.name} stops, and {describe_schedule(service.name, schedule)}"
                yield Step(text, [*stops, *again])
            elif service.ends:
                domains = describe_outage(service.name, self._sites)
                yield Step(f"service {service.name} stops: scaled to 0 replicas{domains}", [*stops, *again])
            elif service.interrupted:
                yield service.line(service.describe_interruption(self._sites), [*stops, *again])
            elif service.changes_ingress:
                text = (
                    f"the published ports of service {service.name} close briefly, because they change; its tasks "
                    "are replaced again to open them"
                )
                yield Step(text, may=named([service.name], Verb.OUTAGE))

    def additions(self) -> Iterator[Step]:
        """Describe rolling updates, new services, and stacks of which only the files are known."""
        stacks = [name for name in self.now if self.logins or name in self.changed or name in self.unfinished]
        deployed = {name for stack in stacks for name in self.now[stack].get("services", ())}
        yield from self._builds()
        yield from self._trials()
        for service in self._kept_services:
            deploys = service.name in deployed
            if not service.ends and not service.interrupted and (line := service.describe(deploys=deploys)):
                yield service.line(
                    line + service.describe_risk(self._sites), named([service.name], Verb.UPDATE_SERVICE)
                )
        yield from self._new_services()
        yield from self._jobs(stacks)
        for name in self.changed:
            hint = "" if "services" in self.now[name] else "; install the docker command here to see the changes"
            if name not in self.last and hint:
                yield Step(f"stack {name} is new{hint}", named([f"{name}_*"], Verb.CREATE_SERVICE))
            elif not self._is_known(name):
                yield Step(f"the files of stack {name} have changed{hint}", may=named([f"{name}_*"], *_SERVICE_VERBS))
            elif self._keeps_services(name):
                text = f"stack {name} is deployed again, which undoes changes by hand, because its files have changed"
                yield Step(text, may=named([f"{name}_*"], Verb.CREATE_SERVICE, Verb.UPDATE_SERVICE))
        yield from (Step(finding.text) for finding in self.findings if self._shows(finding))

    def _builds(self) -> Iterator[Step]:
        for stack in self.changed:
            earlier = self.last.get(stack, {}).get("built", ())
            yield from (Step(text) for text in self.now[stack].get("built", ()) if text not in earlier)

    def _trials(self) -> Iterator[Step]:
        kept = {service.name: service for service in self._kept_services}
        for name, settings in sorted(self._new["services"].items()):
            service, step = kept.get(name), None
            if NETWORK not in settings["networks"]:
                continue
            if name in self._unsettled:
                has_new_ports = service.has_new_ports if service else None
                step = plan_trial(recorded_service(name, settings), has_new_ports=has_new_ports)
            elif service:
                step = service.trial
            if step:
                yield step

    @cached_property
    def _unsettled(self) -> set[str]:
        """Services whose present tasks are not known, after a failure or a change by hand."""
        return {*self.drifted, *(name for stack in self.unfinished for name in part(self.now, stack, "services"))}

    def _new_services(self) -> Iterator[Step]:
        services = self._new["services"]
        added = services.keys() - {*self._old["services"], *self._recreated.values()}
        jobs = {name for name in added if recorded_service(name, services[name]).is_job}
        scheduled = {name for name in added if SCHEDULE_LABEL in services[name]}
        for kind, verb, names in (("service", "start", added - jobs - scheduled), ("job", "run", jobs)):
            if names:
                text = f"{_several(kind, sorted(names))} {verb}{'' if len(names) > 1 else 's'}"
                yield Step(text, named(names, Verb.CREATE_SERVICE))
        for name in sorted(scheduled):
            yield Step(describe_schedule(name, services[name][SCHEDULE_LABEL]), named([name], Verb.CREATE_SERVICE))

    def _jobs(self, released: Collection[str]) -> Iterator[Step]:
        """Describe the jobs that a release waits for, and those that a repair runs."""
        for stack, plan in self.now.items():
            if stack not in released:
                for service in recorded_services({stack: plan}):
                    if service.name in self.drifted and service.is_job:
                        yield Step(f"job {service.name} runs again when it is restored")
            elif jobs := plan.get("awaited"):
                yield Step(f"the release of stack {stack} waits for {_several('job', jobs)}, and stops at a failure")
            elif stack in self.last and not self._is_known(stack):
                yield Step(f"if stack {stack} has jobs, they run again")

    def repetitions(self) -> Iterator[Step]:
        """Describe the releases that did not finish. Their services may be in any state between two versions."""
        if self.tried is not None and not self.unfinished:
            yield Step("the services are checked again, because the last deployment did not finish")
        for stack, tried in sorted(self.unfinished.items()):
            may = named([f"{stack}_*"], *_SERVICE_VERBS)
            if stack not in self.now:
                yield Step(f"services that are left of stack {stack} are removed", may=may)
                continue
            wanted = {name: service.get("image") for name, service in self.now[stack].get("services", {}).items()}
            changes = {
                f"image {image} to {wanted[name]}" for name, image in tried.items() if wanted.get(name, image) != image
            }
            images = f" ({', '.join(sorted(changes))})" if changes else ""
            yield Step(
                f"services of stack {stack} may restart{images}, because its last release did not finish", may=may
            )

    def _keeps_services(self, stack: str) -> bool:
        services = self.now[stack]["services"]
        return self.last.get(stack, {}).get("services") == services and not services.keys() & {*self.recreated}

    def _shows(self, finding: Finding) -> bool:
        return finding.severity > Severity.NOTE or finding.subject in map(subject_of, self.changed)

    def _upgrade(self) -> Iterator[Step]:
        """Describe what happens to the services of release 4067d1b."""
        if gone := [name for name in self.registered if name not in self._recreated]:
            text = f"{_several('service', gone)} {'are' if len(gone) > 1 else 'is'} removed"
            yield Step(text, named(gone, Verb.REMOVE_SERVICE))
        if again := list(self._recreated):
            begin = "stop, then start" if len(again) > 1 else "stops, then starts"
            yield Step(
                f"{_several('service', again)} {begin} again as part of stack {WORKLOADS}, once",
                [
                    *named(again, Verb.REMOVE_SERVICE, Verb.OUTAGE),
                    *named(self._recreated.values(), Verb.CREATE_SERVICE),
                ],
            )
        if self.registered:
            yield Step("volumes, networks, secrets and configs in use stay; Pulumi deletes only its records of them")

    @cached_property
    def _recreated(self) -> dict[str, str]:
        """New name of each service of release 4067d1b that the settings still have."""
        names = {name: f"{WORKLOADS}_{name}" for name in self.registered if WORKLOADS in self.now}
        # Without the docker command, only the files are known.
        known = self.now.get(WORKLOADS, {}).get("services", names.values())
        return {name: new for name, new in names.items() if new in known}

    @property
    def changed(self) -> tuple[str, ...]:
        """Stacks that are new, or whose files or values differ."""
        return tuple(name for name, one in self.now.items() if self.last.get(name, {}).get("digest") != one["digest"])

    @property
    def recreated(self) -> list[str]:
        """Services that are removed and created again."""
        return [service.name for service in self._kept_services if service.is_recreated]

    @property
    def restarted(self) -> frozenset[str]:
        """Services whose tasks get other settings."""
        return frozenset(service.name for service in self._kept_services if service._restarts or service.is_recreated)

    def restarted_host_ports(self) -> dict[str, set[str]]:
        """Return the TCP ports in host mode of each service whose tasks are replaced one after another."""
        return {
            one.name: {port.partition(":")[0] for port in one.was.get("ports", ()) if port.endswith("tcp in host mode")}
            for one in self._kept_services
            if one._restarts and not (one.interrupted or one._idle)
        }

    def _is_known(self, stack: str) -> bool:
        """Return True if the services of a stack can be compared."""
        return all("services" in plans[stack] for plans in (self.last, self.now) if stack in plans)

    @cached_property
    def _sites(self) -> dict[str, Site]:
        return sites_in(self.now)

    @cached_property
    def _old(self) -> _Objects:
        return self._objects(self.last)

    @cached_property
    def _new(self) -> _Objects:
        return self._objects(self.now)

    def _objects(self, plans: Plans) -> _Objects:
        """Merge the objects of all stacks that can be compared."""
        known = {stack: plan for stack, plan in plans.items() if self._is_known(stack)}
        kinds = ("services", "volumes", "secrets", "configs")
        found = {kind: {name: one for plan in known.values() for name, one in plan[kind].items()} for kind in kinds}
        # A network cannot move to another stack.
        networks = ((stack, name, one) for stack, plan in known.items() for name, one in plan["networks"].items())
        return {**found, "networks": {name: {**one, "stack": stack} for stack, name, one in networks}}

    @property
    def _replaced(self) -> list[str]:
        """Networks that differ. Docker cannot change them."""
        was, will = self._old["networks"], self._new["networks"]
        return sorted(name for name in was.keys() & will.keys() if was[name] != will[name])

    @property
    def _kept_services(self) -> Iterator[_Service]:
        was, will = self._old["services"], self._new["services"]
        older = {name for plan in self.last.values() if ALL_DEFAULTS not in plan for name in plan.get("services", ())}
        for name in sorted(was.keys() & will.keys()):
            used = {*was[name]["networks"], *will[name]["networks"]}
            replaced = [network for network in self._replaced if network in used]
            yield _Service(name, was[name], will[name], replaced, lacks_defaults=name in older)


@dataclass(frozen=True)
class _Service:
    """A service that exists before and after an update.

    :ivar was, will: its settings.
    :ivar networks: those that it uses and that are replaced.
    :ivar lacks_defaults: `was` may lack defaults that the service has.
    """

    name: str
    was: Mapping[str, Any]
    will: Mapping[str, Any]
    networks: Sequence[str]
    lacks_defaults: bool

    @cached_property
    def keys(self) -> list[str]:
        return _changed(self.was, self.will)

    @property
    def reasons(self) -> str:
        """Changed settings. Only images are shown with their values."""
        found = [f"network {network}" for network in self.networks]
        for key in self.keys:
            kind, _, name = key.partition(".")
            if key == "image":
                found.append(f"image {self.was.get(key) or 'none'} to {self.will.get(key) or 'none'}")
            else:
                found.append(f"{kind.removesuffix('s')} {name}" if kind in ("secrets", "configs") else key)
        return names_in_short(found)

    @property
    def ends(self) -> bool:
        """True if no task is left."""
        return not self._idle and self.will.get("deploy.replicas") == "0"

    @property
    def is_recreated(self) -> bool:
        """True if Docker cannot make this change to an existing service."""
        return bool(self.networks) or "deploy.mode" in self.keys

    @property
    def interrupted(self) -> bool:
        """True if no task runs for some time."""
        if self.is_recreated:
            return True
        batch, tasks = self._next.parallelism, self.will.get("deploy.replicas")
        at_once = not batch or (tasks is not None and batch >= int(tasks))
        return self._restarts and at_once and not (self._next.starts_first or self._next.is_job or self._idle)

    @property
    def may_lose_tasks(self) -> bool:
        """True if Swarm may stop some of its tasks at once, for new constraints or fewer replicas."""
        before, after = (int(side.get("deploy.replicas") or 0) for side in (self.was, self.will))
        return after < before or bool(_CONSTRAINTS.intersection(self.keys))

    @property
    def changes_ingress(self) -> bool:
        """True if tasks with different ingress ports meet. Docker forwards none of them until they are replaced."""
        was, will = (
            [port for port in side.get("ports", ()) if not port.endswith(" in host mode")]
            for side in (self.was, self.will)
        )
        return bool(was) and bool(will) and was != will and not (self._idle or self._next.is_job)

    @property
    def has_new_container(self) -> bool | None:
        """None if the plans do not tell whether the deployment will find running tasks with other containers."""
        if not (self._restarts or self.is_recreated):
            return False
        differs = any(not key.startswith(_OUTSIDE_CONTAINERS) for key in self.keys)
        return True if differs and not (self.is_recreated or self.may_be_current) else None

    @property
    def has_new_ports(self) -> bool | None:
        """None if its labels change, of which a plan has only a digest."""
        return None if "deploy.labels" in self.keys else False

    @property
    def trial(self) -> Step | None:
        is_reached = NETWORK in self.was["networks"] and not self._idle
        return plan_trial(
            self._next,
            is_reached=is_reached,
            has_new_container=self.has_new_container,
            has_new_ports=self.has_new_ports,
        )

    @property
    def may_be_current(self) -> bool:
        """True if its tasks may already have all that differs between the plans."""
        others = (key for key in self.keys if key not in _UNRECORDED and not key.startswith(_OUTSIDE_TASKS))
        differs = not _UNRECORDED.isdisjoint(self.keys)
        return self.lacks_defaults and differs and not (any(others) or self.networks or self._next.is_job)

    def line(self, text: str, actions: Collection[Action]) -> Step:
        if not self.may_be_current:
            return Step(text, actions)
        return Step(
            text + ("; its tasks stay if they already have these defaults" if self._restarts else ""), may=actions
        )

    def describe_interruption(self, sites: Mapping[str, Site]) -> str:
        if self._next.is_job:
            return f"job {self.name} runs again ({self.reasons})"
        advice = sites[self.name].advice if self.name in sites and not self.is_recreated else ""
        return (
            f"service {self.name} stops, then starts again ({self.reasons}){describe_outage(self.name, sites)}{advice}"
        )

    def describe_risk(self, sites: Mapping[str, Site]) -> str:
        """Return what to append to :meth:`describe` if only a label keeps a site from safe updates."""
        site = sites.get(self.name)
        if not (site and site.unshared and self._restarts) or self._next.starts_first or self._idle:
            return ""
        return f"; each task stops before its successor starts{site.advice}"

    def describe(self, *, deploys: bool) -> str:
        """Describe a change that interrupts nothing. Return an empty string without one.

        :param deploys: the update deploys its stack.
        """
        if self._next.is_job:
            # Swarm starts a job with each update of its service, also an equal one. Source: swarmkit, UpdateService.
            why = f" ({self.reasons})" if self.keys else ", as with each update of its stack"
            return f"job {self.name} runs again{why}" if deploys else ""
        if SCHEDULE_LABEL in self.will and SCHEDULE_LABEL in self.keys:
            return f"{describe_schedule(self.name, self.will[SCHEDULE_LABEL])}; changed: {self.reasons}"
        if SCHEDULE_LABEL in self.will and self.keys:
            return f"job {self.name} is updated for its next run ({self.reasons})"
        before, after = (side.get("deploy.replicas") for side in (self.was, self.will))
        if self._restarts and not self._idle:
            pace = f"{self._next.parallelism} at a time" if self._next.parallelism else "all at once"
            return f"tasks of service {self.name} are replaced, {pace} ({self.reasons})"
        if _CONSTRAINTS.intersection(self.keys) and not self._idle:
            return (
                f"tasks of service {self.name} move if their host does not match the new constraints ({self.reasons})"
            )
        if before != after:
            return f"service {self.name} is scaled from {before} to {after}"
        return f"service {self.name} is updated without a restart ({self.reasons})" if self.keys else ""

    @cached_property
    def _next(self) -> Service:
        return recorded_service(self.name, self.will)

    @property
    def _idle(self) -> bool:
        return self.was.get("deploy.replicas") == "0"

    @property
    def _restarts(self) -> bool:
        """True if the tasks change. A new constraint only moves those that no longer fit."""
        return any(not key.startswith(_OUTSIDE_TASKS) and key not in _CONSTRAINTS for key in self.keys)


def _minimums(plans: Plans) -> dict[str, int]:
    return {service: minimum for plan in plans.values() for service, minimum in plan.get("minimums", {}).items()}


def _several(kind: str, names: Sequence[str]) -> str:
    return f"{kind}{'s' if len(names) > 1 else ''} {names_in_short(names)}"


def _changed(was: Mapping[str, Any], will: Mapping[str, Any]) -> list[str]:
    return sorted(key for key in {*was, *will} if was.get(key) != will.get(key))
