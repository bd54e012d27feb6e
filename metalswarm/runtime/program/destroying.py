"""The end of the program in `pulumi destroy`, before the engine deletes anything."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import pulumi

from metalswarm.cluster.diff import plain
from metalswarm.cluster.dissolving import SwarmContents, latest_contents
from metalswarm.compat.plan import read_plan
from metalswarm.errors import PlanRefused
from metalswarm.machine.unsaved import read_unsaved
from metalswarm.rollout.destroying import summarise_destroy
from metalswarm.runtime.command.selected import for_stack
from metalswarm.runtime.program.contents import read_contents
from metalswarm.runtime.provider.partial import check_destroy
from metalswarm.runtime.server import DESTROY
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import DestroyRule, Fleet, OnLeave

if TYPE_CHECKING:
    from metalswarm.components.internal.fleet import BuiltFleet

__all__ = ["describe_destroy"]

_OUTPUTS = ("clusters", "contents", "hosts", "observed", "settings", "stacks")


async def describe_destroy(fleet: Fleet, built: BuiltFleet) -> bool:
    """Show what `pulumi destroy` deletes. Return False in any other run.

    In a destroy, the engine answers each registration with the outputs of the last update.
    """
    answer = await pulumi.runtime.invoke_async(DESTROY, {})
    if not answer["destroys"]:
        return False
    if fleet.limits.destroy is DestroyRule.REFUSE:
        return True  # the first deletion is refused
    try:
        parts = check_destroy(fleet.owner)
    except PlanRefused as error:
        raise pulumi.RunError(for_stack(str(error), pulumi.get_stack())) from None
    if parts:
        for id_ in sorted({one.cluster for one in parts if one.kind == "SwarmNode" and one.selected}):
            name = fleet.clusters[id_].name if id_ in fleet.clusters else id_
            pulumi.log.info(f"{name}: WILL BE DELETED with its services, secrets and configs")
        return True
    outputs = {name: await _known(getattr(built.plan, name)) for name in _OUTPUTS}
    found = plain(outputs)
    plan = read_plan(found, fleet)
    sources = (found.get("observed", {}), plain(await read_contents(built)) if plan.fleet.hosts else {})
    # A host whose first resource is gone has none left. Its inputs would still look like outputs.
    left = {name: host.boot for name, host in built.hosts.items() if await _known(host.boot.id)}
    killed = read_unsaved(fleet.data(Path.cwd())).values()
    lines = summarise_destroy(
        plan,
        fleet,
        {name: str(await _known(boot.on_destroy) or OnLeave.KEEP) for name, boot in left.items()},
        latest_contents(*({name: decode(SwarmContents, one) for name, one in each.items()} for each in sources)),
        found.get("contents", {}),
        begun={change.host for change in killed if change.operation == "delete"},
    )
    if text := "\n".join(lines):
        pulumi.log.info(text)
    return True


async def _known(output: pulumi.Output[Any]) -> Any:
    """Return an output; None for one of a resource that the state does not have."""
    return await output.future() if await output.is_known() else None
