"""The error of a failed release: its cause, the task's last output, which version serves now, and the way back."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from metalswarm.compose.source import Source
from metalswarm.context import Context
from metalswarm.deployment.images import is_image
from metalswarm.deployment.release import Release
from metalswarm.deployment.steps import Steps
from metalswarm.deployment.verify import running_images
from metalswarm.errors import ClusterError
from metalswarm.masking import masked, masked_output
from metalswarm.model.service import Service
from metalswarm.swarm.supervision.advice import SwarmServices, advise, read_swarm
from metalswarm.swarm.tasks.task_errors import TaskErrors

_LONGEST_LINE = 300
_NEXT_LINE = "\n    "


def explain_failures(steps: Steps, sources: Sequence[Source]) -> ClusterError:
    """Return one error for all releases that have failed."""
    ctx = steps.ctx
    with steps.managers() as api:
        swarm = replace(read_swarm(api, ctx.fleet, steps.cluster), tasks=api.all_tasks())
    before = {service.name: service for service in steps.before}
    causes, details, cures, ways_back = list[str](), list[str](), list[str](), list[str]()
    for release in steps.releases:
        if release.has_failed:
            failure = _Failure(ctx, release, swarm)
            causes += map(masked, failure.causes())
            details += (masked(line)[:_LONGEST_LINE] for line in (*failure.versions(), *failure.output()))
            if release.refusal:
                (source,) = (source for source in sources if source.name == release.name)
                cures.append(advise_on_refusal(release.refusal, source, swarm.files.get(release.name, "")))
            cures += failure.cures()
            ways_back += failure.way_back(before)
    cluster = ctx.fleet.clusters[steps.cluster].name
    what = f"{cluster}: {causes[0]}"
    if len(causes) > 1:
        what, details = f"{len(causes)} of the stacks and services of {cluster} failed", causes + details
    next_step = f".{_NEXT_LINE}".join([_NEXT_LINE.join(dict.fromkeys(cures)), *ways_back])
    return ClusterError(what, seen=_NEXT_LINE.join(details) or None, next_step=next_step)


def advise_on_refusal(refusal: str, source: Source, file: str) -> str:
    """Return what to do if `docker stack deploy` has failed.

    :param file: the stack's first Compose file; empty for a stack that a setting describes.
    """
    if taken := re.search(r"port '(\d+)' is already in use by service '([^']+)'", refusal):
        return f"change the published port {taken[1]} of service {taken[2]}, which stack {source.name} needs"
    return f"correct {file or f'`{source.place}` in the stack file'}"


class _Failure:
    def __init__(self, ctx: Context, release: Release, swarm: SwarmServices) -> None:
        self._release, self._swarm = release, swarm
        self._errors = TaskErrors(ctx)
        self._services = {service.name: service for service in swarm.services if service.name in release.services}

    def causes(self) -> Iterator[str]:
        if self._release.refusal:
            yield f"stack {self._release.name}: {masked_output(self._release.refusal)}"
        for name, state in self._release.failures.items():
            problem = state.problem
            # The failure may have been noted before the rollback ended.
            if name in self._services and self._services[name].update_state == "rollback_completed":
                problem = problem.replace("rollback started", "rollback completed")
            yield f"service {name}: {replace(state, problem=problem, cause=masked_output(state.cause))}"
        yield from (problem.text for problem in self._release.unreachable.values())

    def cures(self) -> Iterator[str]:
        # Services that wait for another one come after it.
        for name, state in sorted(self._release.failures.items(), key=lambda item: not item[1].has_stated_cure):
            yield state.next_step or advise(self._swarm, name, state.cause)
        yield from (problem.next_step() for problem in self._release.unreachable.values())

    def versions(self) -> Iterator[str]:
        for name, service in sorted(self._services.items()):
            if service.is_job:
                continue
            counts = sorted(running_images(self._swarm.tasks_of(name)).items())
            versions = " and ".join(f"{_short(image)} ({count} task{'s' * (count > 1)})" for image, count in counts)
            serves = f"now serves {versions}" if versions else "has no running task"
            yield f"{name} {serves}{self._fate(service)}"

    def _fate(self, service: Service) -> str:
        if service.name in self._release.waiting:
            return "; it was not updated"
        if service.update_state == "rollback_completed":
            return "; it was rolled back"
        return ""

    def output(self) -> Iterator[str]:
        for name, state in self._release.failures.items():
            if name not in self._services:
                continue
            own = self._swarm.tasks_of(name)
            failed = [task for task in own if task.message and state.cause.startswith(task.message)]
            if lines := self._errors.last_output(failed, self._swarm.nodes):
                yield f"last output of {name}:"
                yield from (f"  | {line}" for line in lines)

    def way_back(self, before: Mapping[str, Service]) -> Iterator[str]:
        release = self._release
        has_run = any(service.stack == release.name for service in before.values())
        if not (release.deployed and has_run):
            return
        yield f"To go back, revert the edit of stack {release.name} and run `pulumi up`"
        for name in sorted(release.deployed & before.keys()):
            old, new = before[name], str(release.services[name]["image"])
            has_data = old.written_volumes or old.bound_volumes
            if has_data and not is_image(old.image, new):
                yield f"{new} may have changed the data of {name}, so check that {_short(old.image)} can read it"


def _short(image: str) -> str:
    """Leave out the digest, unless it is all that names the version."""
    name = image.partition("@")[0]
    return name if ":" in name.rpartition("/")[2] else image
