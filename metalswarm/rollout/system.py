"""The update of a host's system: all its features get one drain and one reboot.

Hooks with `drain` and the changes of Docker Engine belong to later resources. If they are due, they use the same drain.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import Any

from metalswarm.cluster.rollout_state.trials import Edit, Layer
from metalswarm.cluster.verdict import describe_differences
from metalswarm.context import Context
from metalswarm.docker.ahead import as_prepared, may_change_ahead, prepare_restart
from metalswarm.docker.api import EngineSilent
from metalswarm.docker.engine import ensure_engine
from metalswarm.docker.spec import RECONFIGURED, UNIT, EngineSpec
from metalswarm.errors import ClusterError, HostError, MetalError, PlanRefused
from metalswarm.features.contract import HostStep, OnHost
from metalswarm.features.host import change_features
from metalswarm.features.plan import Changes
from metalswarm.host.service import observe_unit
from metalswarm.paths import path_exists
from metalswarm.rollout.comeback import finish
from metalswarm.rollout.hooks import due_hooks, resume_hooks, run_drained, waiting_hooks
from metalswarm.rollout.node import RolledNode
from metalswarm.rollout.note import read_drain
from metalswarm.rollout.plan import edits_of
from metalswarm.rollout.rolling import roll
from metalswarm.settings.access import Access
from metalswarm.settings.models.tuning import HOOK as TUNING
from metalswarm.settings.spec import Moment


def change_system(
    ctx: Context,
    access: Access,
    changes: Changes,
    warn: Callable[[str], None],
    moments: Sequence[Moment] = (),
    left_out: Collection[Layer] = (),
) -> list[str]:
    """Give a host its features. Return those that differ and are left to the next update, whose preview names them.

    :param moments: of hooks, which the host has passed.
    :param left_out: layers whose resources are not part of this run, so that the preview has not named their changes.
    """
    host, node = access.host, RolledNode(ctx, access.host, access, Layer.SYSTEM)
    planned = change_features(ctx, access, changes, warn)
    due = [step for step, plan in planned if plan.differences and step.change.may_drain]
    postponed = [(step, plan) for step, plan in planned if plan.differences and not step.change.may_drain]
    for _, plan in postponed:
        warn(
            f"{host}: {describe_differences(plan.differences)}. It is not drained for this, because the preview "
            "could not announce it\n  next: run `pulumi up` again"
        )
    drain = _SharedDrain(ctx, access, due)
    if moments and Layer.HOOK not in left_out:
        drain.add_hooks(moments, reboot="".join(plan.after_hooks for _, plan in planned))
    if Moment.JOIN in moments and Layer.ENGINE not in left_out:
        drain.add_engine()
    drain.run(node, warn)
    finish(node)
    return [step.change.feature.name for step, _ in postponed]


class _SharedDrain:
    """The steps of one drain, by their reasons: features, then hooks, then Docker Engine."""

    def __init__(self, ctx: Context, access: Access, features: Sequence[OnHost[Any, Any]]) -> None:
        self._ctx, self._access, self._features = ctx, access, features
        self._steps: dict[str, HostStep] = {step.why: step for step in features}
        self._edits = [Edit(Layer.SYSTEM, repr([(step.why, step.change.feature.edit(step.spec)) for step in features]))]
        self._hooks: Sequence[str] = []

    def add_hooks(self, moments: Sequence[Moment], *, reboot: str) -> None:
        """Add the hooks that are due, if features drain the host or an interrupted drain is resumed."""
        ctx, access = self._ctx, self._access
        resumed = resume_hooks(ctx, access)
        if self._features or resumed:
            self._hooks = due_hooks(ctx, access, moments)
        if self._hooks:
            self._steps[f"hook {', '.join(self._hooks)}"] = _Hooks(ctx, access, self._hooks, reboot)
            self._edits += edits_of(ctx.fleet, access.host, Layer.HOOK)

    def add_engine(self) -> None:
        engine = _Engine(self._ctx, self._access)
        if why := engine.due(self._hooks, drained=bool(self._features)):
            self._steps[why] = engine
            self._edits += edits_of(self._ctx.fleet, self._access.host, Layer.ENGINE, why)

    def run(self, node: RolledNode, warn: Callable[[str], None]) -> None:
        if self._steps:
            with roll(node, ", ".join(self._steps), [*self._steps.values()], self._edits):
                pass
        for step in self._features:
            for line in step.warnings:
                warn(f"{self._access.host}: {line}")


class _Hooks(HostStep):
    def __init__(self, ctx: Context, access: Access, names: Sequence[str], reboot: str) -> None:
        super().__init__(ctx, access)
        self._names, self._reboot = names, reboot

    def apply(self) -> str:
        run_drained(self.ctx, self.access, self._names)
        return self._reboot


class _Engine(HostStep):
    def __init__(self, ctx: Context, access: Access) -> None:
        super().__init__(ctx, access)
        self._spec = replace(EngineSpec.of(ctx.fleet, self.host), access=access, known=True, ahead=True)
        self._mark = ctx.fleet.data(ctx.folder).reconfigured(self.host)

    def due(self, hooks: Sequence[str], *, drained: bool) -> str:
        """Return why the engine restarts in this drain; empty if it does not.

        :param hooks: those that run in this drain. The engine may also need others that run before its resource.
        """
        if not self.ctx.fleet.hosts[self.host].purpose.has_docker:
            return ""
        # The health check of this operation would fail again before the engine's resource could revert the edit.
        repairs = self._is_changed()
        # Release 0.4 left its mark only on its own workstation.
        resumes = bool((note := read_drain(self.ssh)) and note.by == Layer.SYSTEM)
        if not ((repairs or resumes or drained) and may_change_ahead(self.ssh, self._spec)):
            return ""
        waits = waiting_hooks(self.ctx, self.access) - {*hooks, TUNING}
        if not repairs and (waits or not (resumes or observe_unit(self.ssh, UNIT).up)):
            return ""
        try:
            why = prepare_restart(self.ctx, self._spec)
        except (ClusterError, HostError, PlanRefused) as error:
            if repairs and not isinstance(error, EngineSilent):
                raise
            # A hook or feature may supply what is missing, and a reboot may end a hang.
            self._put_off(error)
            return ""
        self._spec = as_prepared(self._spec, why)
        return why

    def apply(self) -> str:
        def begin(why: str) -> AbstractContextManager[None]:
            self._note_change()
            return nullcontext()

        if not observe_unit(self.ssh, UNIT).up:
            self._note_change()
        try:
            ensure_engine(self.ctx, self._spec, disrupt=begin)
        except (HostError, PlanRefused) as error:
            if self._is_changed():
                raise
            # The other changes may have made a check fail. The engine is untouched, so the host can return.
            self.ctx.slots.trials.end(self.host, [Layer.ENGINE], proven=False)
            self._put_off(error)
        return ""

    def _is_changed(self) -> bool:
        return path_exists(self._mark) or self.ssh.read(RECONFIGURED) is not None

    def _note_change(self) -> None:
        self.ssh.write(RECONFIGURED, "", mode=0o600)
        # The copy is for previews without a refresh, which contact no host.
        self._mark.parent.mkdir(parents=True, exist_ok=True)
        self._mark.touch()

    def _put_off(self, error: MetalError) -> None:
        """Leave the engine to its own resource, which fails before a drain if the error persists."""
        self.ctx.run.progress(f"{self.host}: Docker Engine is updated after the other changes: {error.brief}")


def passed_moments(before: dict[str, Any], props: dict[str, Any]) -> tuple[Moment, ...]:
    """Return the moments of hooks that the host has passed.

    :param before, props: the last outputs and the new inputs of its `HostReady`.
    """
    if "machine_id" not in before:
        return ()
    return (Moment.READY, Moment.JOIN) if before.get("assignment") == props["assignment"] else (Moment.READY,)
