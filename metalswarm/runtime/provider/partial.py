"""Guards for a run with `--target` or `--exclude`. The engine does not check the resources that it leaves out."""

import os
from collections.abc import Callable, Sequence
from functools import cache
from typing import Any

from metalswarm.cluster.diff import plain
from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.cluster.partial import Part, refuse_partial_destroy, refuse_partial_update
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.runtime.command import cli_process
from metalswarm.runtime.command.saved_state import load_revealed_state, load_state
from metalswarm.runtime.command.selection import Selection
from metalswarm.runtime.provider.process import process
from metalswarm.stored.plan import read_plan
from metalswarm.stored.resource import OURS, PLAN
from metalswarm.stored.state import State

Handler = Callable[[Any, Any], Any]


def guard_partial(method: str, handle: Handler) -> Handler:
    """Return a handler that refuses an unsafe selection. Each change of a resource begins with Check or Delete.

    :param method: path of the gRPC method.
    """

    def check(request: Any, context: Any) -> Any:
        answer = handle(request, context)  # first, because the SDK passes on the configuration only here
        _guard(request.urn)
        return answer

    def delete(request: Any, context: Any) -> Any:
        _guard(request.urn)
        return handle(request, context)

    return {"Check": check, "Delete": delete}.get(method.rpartition("/")[2], handle)


def check_destroy(owner: str) -> Sequence[Part]:
    """Return Metalswarm's resources if this destroy leaves out some of them; else none.

    :raises PlanRefused: it would break a cluster.
    """
    selection = _selection()
    parts = _parts(owner, selection, destroys=True) if selection.flag else ()
    refuse_partial_destroy(selection.flag, parts)
    return () if all(one.selected for one in parts) else parts


def left_out_layers(owner: str, host: str) -> set[Layer]:
    """Return the layers of a host whose changes must not share the drain for its features in this run."""
    selection = _selection()
    parts = [one for one in _parts(owner, selection, destroys=False) if one.name == host] if selection.flag else []
    kinds = {one.kind for one in parts if not one.selected}
    # The state has no URN of a new hook that could be compared with the targets.
    if selection.targets and len(process.ctx(owner).fleet.hosts[host].hooks) > sum(one.kind == "Hook" for one in parts):
        kinds.add("Hook")
    return {layer for kind, layer in (("Hook", Layer.HOOK), ("DockerEngine", Layer.ENGINE)) if kind in kinds}


def _guard(urn: str) -> None:
    if not (flag := _selection().flag):
        return
    stack, project, types, name = urn.removeprefix("urn:pulumi:").split("::", 3)
    owner, type_, cli = f"{project}/{stack}", types.rpartition("$")[2], cli_process.find_cli()
    if not type_.startswith(OURS):
        return
    if cli and cli.is_destroy:
        check_destroy(owner)
    elif not process.has_registered() and type_ != f"{OURS}AppliedSettings":
        # Without a checked resource, the providers would take the deletion for a part of `pulumi destroy`.
        raise PlanRefused(
            f"`{flag}` leaves out the checks that the removal of {name} needs; nothing was touched",
            next_step=f"run `pulumi up` without `{flag}`",
        )
    elif not all(one.selected for one in _parts(owner, _selection(), destroys=False)):
        _check_update(owner, _subject(type_, name))


@cache
def _check_update(owner: str, subject: str) -> None:
    selection, fleet = _selection(), process.ctx(owner).fleet
    # The state does not have the resources that this update creates.
    parts = (*_parts(owner, selection, destroys=False), Part("", subject, selected=True))
    for plan in _state(owner, load_revealed_state).of_kind(PLAN):
        refuse_partial_update(selection.flag, parts, read_plan(plain(plan.inputs), fleet), FleetPlan.of(fleet))


def _selection() -> Selection:
    cli = cli_process.find_cli()
    return Selection.of(cli.arguments if cli else (), os.environ)


@cache
def _parts(owner: str, selection: Selection, *, destroys: bool) -> tuple[Part, ...]:
    state = _state(owner, load_state)
    selected = selection.among(state.resources, destroys=destroys)
    return tuple(
        Part(
            resource.kind,
            _subject(resource.type, resource.name),
            resource.urn in selected,
            str(resource.inputs.get("cluster", "")),
        )
        for resource in state.ours
    )


def _subject(type_: str, name: str) -> str:
    return name.partition(".")[0] if type_ == f"{OURS}Hook" else name


def _state(owner: str, load: Callable[[str], State]) -> State:
    try:
        return load(owner)
    except SettingsError as error:
        raise PlanRefused(
            f"it is unknown what `{_selection().flag}` leaves out: the state cannot be read; nothing was touched",
            seen=error.problems[0],
            next_step="correct this error, so that `pulumi stack export --show-secrets` works without a prompt",
        ) from None
