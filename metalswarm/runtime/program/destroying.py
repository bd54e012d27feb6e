"""The end of the program in `pulumi destroy`, before the engine deletes anything."""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pulumi

from metalswarm.actions import announced
from metalswarm.cluster.diff import plain
from metalswarm.cluster.dissolving import SwarmContents, describe_known, latest_contents
from metalswarm.cluster.partial import Part
from metalswarm.commands.review.report import Report
from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.rollout.destroying import Destruction, forbidden_destroy
from metalswarm.runtime.command.saved_state import load_state
from metalswarm.runtime.command.selected import for_stack
from metalswarm.runtime.program.contents import read_contents
from metalswarm.runtime.provider.partial import check_destroy
from metalswarm.runtime.provider.stack_state import read_resources
from metalswarm.runtime.server import DESTROY, SUMMARY
from metalswarm.settings.codec import decode
from metalswarm.settings.sections.limits import DestroyRule
from metalswarm.settings.spec import Fleet
from metalswarm.stored.journal import read_journal
from metalswarm.stored.migrations.fleet_plan import FORMAT_1_KEYS
from metalswarm.stored.plan import read_plan
from metalswarm.stored.versions import refuse_newer_state
from metalswarm.stored.volume_records import read_known

if TYPE_CHECKING:
    from metalswarm.components.internal.fleet import BuiltFleet


_OUTPUTS = ("contents", "observed", "settings", "stacks", *FORMAT_1_KEYS)


async def describe_destroy(fleet: Fleet, built: BuiltFleet) -> bool:
    """Show what `pulumi destroy` deletes. Return False in any other run.

    In a destroy, the engine answers each registration with the outputs of the last update.
    """
    stack = f"{pulumi.get_project()}/{pulumi.get_stack()}"
    answer = await pulumi.runtime.invoke_async(DESTROY, {"owner": fleet.owner, "stack": stack})
    if not answer["destroys"]:
        return False
    if refusal := answer.get("refusal"):
        # The provider would refuse too, but the engine (3.259) saves a damaged state if a destroy fails at a resource
        # that the program has not registered.
        raise pulumi.RunError(for_stack(refusal, pulumi.get_stack()))
    try:
        with suppress(SettingsError):  # the provider's guards decide about an unreadable state
            refuse_newer_state(load_state(fleet.owner), fleet.limits.downgrade)
        parts = check_destroy(fleet.owner)
        # The provider would refuse too, but the engine drops `DockerStacks` from the state without asking it.
        if fleet.limits.destroy is DestroyRule.REFUSE and (not parts or any(part.selected for part in parts)):
            raise forbidden_destroy(fleet.owner)
    except PlanRefused as error:
        raise pulumi.RunError(for_stack(str(error), pulumi.get_stack())) from None
    report = await _report(fleet, built, parts)
    # Without this call, the provider takes the run for one that has shown no summary, and erases no host.
    await pulumi.runtime.invoke_async(SUMMARY, {"owner": fleet.owner})
    pulumi.log.debug(report.message())
    if report.lines:
        pulumi.log.info(for_stack("\n".join(report.lines), pulumi.get_stack()))
    return True


async def _report(fleet: Fleet, built: BuiltFleet, parts: Sequence[Part]) -> Report:
    stored = plain({name: await _known(getattr(built.plan, name)) for name in _OUTPUTS})
    plan = read_plan(stored, fleet)
    sources = (stored.get("observed", {}), plain(await read_contents(built)) if plan.fleet.hosts else {})
    observed = latest_contents(*({id_: decode(SwarmContents, seen) for id_, seen in of.items()} for of in sources))
    texts = stored.get("contents", {})
    contents = {id_: describe_known(plan, id_, observed.get(id_), texts.get(id_, "")) for id_ in plan.fleet.clusters}
    resources = read_resources(fleet.owner, read_journal(fleet.data(Path.cwd())).values())
    volumes = {id_: read_known(fleet, id_, Path.cwd()) for id_ in plan.fleet.clusters}
    destruction = Destruction(plan.fleet, fleet, resources, parts, volumes)
    lines = destruction.summarise(observed, contents)
    will, may = announced(lines)
    return Report(lines=lines, erased=tuple(destruction.leavers.erased), will=will, may=may)


async def _known(output: pulumi.Output[Any]) -> Any:
    """Return an output; None for one of a resource that the state does not have."""
    return await output.future() if await output.is_known() else None
