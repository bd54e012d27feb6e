"""The update of a host's system: all its features get one drain and one reboot.

Hooks with `drain` and the changes of Docker Engine belong to later resources. If they are due, they use the same drain.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.docker.ahead import may_change_ahead, prepare_restart
from metalswarm.docker.engine import ensure_engine
from metalswarm.docker.spec import UNIT, EngineSpec
from metalswarm.errors import HostError, PlanRefused
from metalswarm.features.contract import Step
from metalswarm.features.host import change_features
from metalswarm.features.plan import Changes
from metalswarm.host.service import observe_unit
from metalswarm.rollout.comeback import finish
from metalswarm.rollout.hooks import due_hooks, resume_hooks, run_drained, waiting_hooks
from metalswarm.rollout.node import RolledNode
from metalswarm.rollout.note import read_drain
from metalswarm.rollout.plan import edits_of
from metalswarm.rollout.rolling import roll
from metalswarm.rollout.state.trials import Edit, Layer
from metalswarm.settings.access import Access
from metalswarm.settings.spec import Moment
from metalswarm.settings.tuning import HOOK as TUNING


def change_system(
    ctx: Context, access: Access, changes: Changes, warn: Callable[[str], None], moments: Sequence[Moment] = ()
) -> list[str]:
    """Give a host its features. Return those that differ and are left to the next update, whose preview names them.

    :param moments: of hooks, which the host has passed.
    """
    host, node = access.host, RolledNode(ctx, access.host, access, Layer.SYSTEM)
    planned = change_features(ctx, access, changes, warn)
    due = [step for step, plan in planned if plan.differences and step.change.may_drain]
    left = {
        step.change.feature.name: plan.differences for step, plan in planned if plan.differences and step not in due
    }
    for lines in left.values():
        warn(
            f"{host}: {'; '.join(lines)}. It is not drained for this, because the preview could not announce it\n"
            "  next: run `pulumi up` again"
        )
    steps: dict[str, Step] = {step.why: step for step in due}
    edits = [Edit(Layer.SYSTEM, repr([(step.why, step.change.feature.edit(step.spec)) for step in due]))]

    resumed = resume_hooks(ctx, access) if moments else []
    hooks = due_hooks(ctx, access, moments) if moments and (due or resumed) else []
    if hooks:
        steps[f"hook {', '.join(hooks)}"] = _Hooks(ctx, access, hooks, "".join(plan.after_hooks for _, plan in planned))
        edits += edits_of(ctx.fleet, host, Layer.HOOK)
    if Moment.JOIN in moments and (why := (engine := _Engine(ctx, access)).due(hooks, drained=bool(due))):
        steps[why] = engine
        edits += edits_of(ctx.fleet, host, Layer.ENGINE, why)

    if steps:
        with roll(node, ", ".join(steps), [*steps.values()], edits):
            pass
    for line in (line for step in due for line in step.warnings):
        warn(f"{host}: {line}")
    finish(node)
    return [*left]


class _Hooks(Step):
    def __init__(self, ctx: Context, access: Access, names: Sequence[str], reboot: str) -> None:
        super().__init__(ctx, access)
        self._names, self._reboot = names, reboot

    def apply(self) -> str:
        run_drained(self.ctx, self.access, self._names)
        return self._reboot


class _Engine(Step):
    def __init__(self, ctx: Context, access: Access) -> None:
        super().__init__(ctx, access)
        self._spec = replace(EngineSpec.of(ctx.fleet, self.host), access=access, known=True)
        self._mark = ctx.fleet.data(ctx.folder).reconfigured(self.host)

    def due(self, hooks: Sequence[str], *, drained: bool) -> str:
        """Return why the engine restarts in this drain; empty if it does not.

        :param hooks: those that run in this drain. The engine may also need others that run before its resource.
        """
        if not self.ctx.fleet.hosts[self.host].purpose.has_docker:
            return ""
        # The health check of this operation would fail again before the engine's resource could revert the edit.
        repairs = self._mark.exists()
        # Another workstation lacks the mark.
        resumes = bool((note := read_drain(self.ssh)) and note.by == Layer.SYSTEM)
        if not ((repairs or resumes or drained) and may_change_ahead(self.ssh, self._spec)):
            return ""
        if repairs:
            return prepare_restart(self.ctx, self._spec)
        if waiting_hooks(self.ctx, self.access) - {*hooks, TUNING} or not (resumes or observe_unit(self.ssh, UNIT).up):
            return ""
        try:
            return prepare_restart(self.ctx, self._spec)
        except (HostError, PlanRefused) as error:
            # A hook or feature may supply what is missing. Otherwise the engine's resource fails with this error.
            self.ctx.run.progress(f"{self.host}: Docker Engine is updated after the other changes: {error.brief}")
            return ""

    def apply(self) -> str:
        self._mark.parent.mkdir(parents=True, exist_ok=True)
        self._mark.touch()
        ensure_engine(self.ctx, self._spec)
        return ""
