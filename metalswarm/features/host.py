"""All features of a host: read them, and make the changes that need no drain."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field
from importlib import import_module
from typing import Any

from metalswarm.cluster.verdict import Difference, describe_differences
from metalswarm.context import Context
from metalswarm.errors import SILENT, BmcError, HostError, MetalError, PlanRefused
from metalswarm.features.contract import OnHost, Plan
from metalswarm.features.plan import Changes
from metalswarm.locks import cluster_lock
from metalswarm.settings.access import Access
from metalswarm.settings.models.feature_names import NAMES
from metalswarm.wait import LOOK_SECONDS

_HOSTS: dict[str, type[OnHost[Any, Any]]] = {name: import_module(f"{__package__}.{name}.host").Host for name in NAMES}

Planned = list[tuple[OnHost[Any, Any], Plan]]


@dataclass
class Findings:
    """The features of a host that are not known to be as wanted, by name.

    :ivar drifted: their differences.
    :ivar unread: why they could not be read.
    :ivar next_step: see :attr:`Plan.next_step`.
    """

    drifted: dict[str, str] = field(default_factory=dict)
    unread: dict[str, str] = field(default_factory=dict)
    next_step: str = ""


def observe_features(ctx: Context, access: Access, changes: Changes) -> Findings:
    """Compare a host with its configured features, and change nothing."""
    found = Findings()
    for change in changes:
        name = change.feature.name
        try:
            if change.new is not None and (plan := _plan(_HOSTS[name](ctx, access, change))).differences:
                found.drifted[name] = describe_differences(plan.differences)
                found.next_step = found.next_step or plan.next_step
        except (BmcError, HostError, PlanRefused) as error:
            found.unread[name] = error.brief
    return found


def change_features(ctx: Context, access: Access, changes: Changes, warn: Callable[[str], None]) -> Planned:
    """Make the changes that need no drain. Return the features that drain, with their plans."""
    concerned = [one for one in changes if one.new is not None or one.expected or one.feature.removable]
    steps = [_HOSTS[change.feature.name](ctx, access, change) for change in concerned]
    planned = [(step, _plan_or_warn(step, warn)) for step in steps]
    for step, plan in planned:
        if plan.tidies:
            step.tidy()
        if plan.differences and not step.change.feature.drains:
            step.prepare()
            with ctx.shared(FirstHost).trial(step) if plan.trial else nullcontext():
                step.apply()
                step.verify()
            if step.change.old == step.change.new and not step.change.outdated:
                ctx.run.progress(f"{access.host}: corrected {describe_differences(plan.differences)}")
            else:
                ctx.run.progress(f"{access.host}: changed {'; '.join(map(Difference.as_done, plan.differences))}")
        for line in step.warnings:
            warn(f"{access.host}: {line}")
    return [(step, plan) for step, plan in planned if step.change.feature.drains]


def remove_features(ctx: Context, access: Access, changes: Changes, warn: Callable[[str], None]) -> None:
    """Take the removable features off a host that leaves. Its resource decides what happens if it does not answer."""
    changes = [change for change in changes if change.feature.removable and change.expected]
    facts = ctx.fleet.facts(access.host)
    if not changes or (facts and facts.lost):
        return
    if death := ctx.fencing.known(access.host):
        _leave_on_host(ctx, access, changes, death.how)
        return
    try:
        ctx.ssh.connect(access, deadline=ctx.run.deadline(LOOK_SECONDS), auth_grace=0)
    except HostError as error:
        names = ", ".join(change.feature.name for change in changes)
        ctx.run.progress(f"{access.host}: not removed: {names} ({error.brief})")
        _leave_on_host(ctx, access, changes, error.brief)
        return
    change_features(ctx, access, sorted(changes, key=lambda change: change.feature.is_removed_last), warn)


def _leave_on_host(ctx: Context, access: Access, changes: Changes, silence: str) -> None:
    for change in changes:
        _HOSTS[change.feature.name](ctx, access, change).before_silent_removal(silence)


def _plan(step: OnHost[Any, Any]) -> Plan:
    return step.change.feature.plan(step.spec, step.observe())


def _plan_or_warn(step: OnHost[Any, Any], warn: Callable[[str], None]) -> Plan:
    """Skip an unchanged feature that cannot be read, so that it does not hold up the removal of an SSH key."""
    try:
        return _plan(step)
    except (BmcError, HostError) as error:
        host_is_silent = isinstance(error, HostError) and error.fault in SILENT
        if step.change.expected or host_is_silent:
            raise
        warn(f"{step.host}: {step.change.feature.name} was not checked: {error.brief}")
        return Plan()


class FirstHost:
    """The trials of one run: one host first, without a drain.

    Hosts wait only for one that is being changed, so any parallelism is enough. A failed trial rolls back, so later
    runs need no record of it.
    """

    def __init__(self) -> None:
        self._proven: set[tuple[str, str]] = set()
        self._failed: dict[str, str] = {}

    @contextmanager
    def trial(self, step: OnHost[Any, Any]) -> Iterator[None]:
        """Run the block alone, unless its edit has worked on another host. After a failure, refuse to run it."""
        ctx, name = step.ctx, step.change.feature.name
        edit, deadline = (name, step.change.feature.edit(step.spec)), ctx.run.deadline(ctx.fleet.deadlines.job)
        with ExitStack() as alone:
            alone.enter_context(cluster_lock(name, ctx.fleet.owner, host=step.host, deadline=deadline))
            if first := self._failed.get(name):
                raise MetalError(
                    f"its {name} is not changed, because the change failed on {first}",
                    host=step.host,
                    next_step=f"follow the advice for {first}",
                )
            if edit in self._proven:
                alone.close()
            try:
                yield
            except BaseException:
                self._failed.setdefault(name, step.host)
                raise
            self._proven.add(edit)
