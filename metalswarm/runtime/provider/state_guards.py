"""Guards for a state that Pulumi's own commands have changed, and for forced replacements. They cover all our types.

For a forced replacement, the engine does not ask the provider for a diff. It creates the resource again, and then
deletes the old one, which is the same real thing. The provider notices this by the requests alone: the engine checks a
resource without its old inputs, although the state has it and no diff has asked for its replacement.
"""

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache, partial
from typing import Any

from google.protobuf.empty_pb2 import Empty

from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.runtime.command import cli_process, saved_state
from metalswarm.runtime.command.selected import RUN
from metalswarm.runtime.command.selection import Selection
from metalswarm.stored.resource import PLAN, StoredResource
from metalswarm.stored.resource_guards import refuse_foreign_resources, refuse_second_creation

Handler = Callable[[Any, Any], Any]


class StateGuards:
    """The guards of one run."""

    def __init__(self) -> None:
        self._owner = ""
        self._checked: set[str] = set()
        self._replaced: set[str] = set()
        self._wanted: set[tuple[str, str]] = set()

    def around(self, method: str, handle: Handler) -> Handler:
        """Return a handler with the guard for a gRPC method.

        :param method: its path.
        """
        guards = {
            "Check": self._check,
            "Diff": self._diff,
            "Create": self._create,
            "Read": self._read,
            "Delete": self._delete,
        }
        if guard := guards.get(method.rpartition("/")[2]):
            return lambda request, context: (
                guard(request, partial(handle, request, context)) if _is_ours(request.urn) else handle(request, context)
            )
        return handle

    def _check(self, request: Any, answer: Callable[[], Any]) -> Any:
        wanted = StoredResource.requested(request.urn, _names(request.news))
        if not self._owner and "owner" in wanted.inputs:
            self._owner = wanted.owner
            _check_before_changes(wanted.owner, wanted.stack)
        self._checked.add(wanted.urn)
        if not request.olds.fields and wanted.urn not in self._replaced:
            refuse_second_creation(wanted, _stored_if_readable(wanted.owner))
        return answer()

    def _diff(self, request: Any, answer: Callable[[], Any]) -> Any:
        diff = answer()
        if diff.replaces:
            self._replaced.add(request.urn)
            self._wanted.discard(_thing(request.urn, request.id))
        elif request.urn in self._checked:  # a refresh also asks for the diffs of resources that are deleted next
            self._wanted.add(_thing(request.urn, request.id))
        return diff

    def _create(self, request: Any, answer: Callable[[], Any]) -> Any:
        created = answer()
        self._wanted.add(_thing(request.urn, created.id))
        return created

    def _read(self, request: Any, answer: Callable[[], Any]) -> Any:
        if not request.properties.fields:
            raise PlanRefused(
                "Metalswarm's resources cannot be imported; nothing was touched",
                next_step="add the host to a pool and run `pulumi up`, which keeps its system. For a whole swarm, "
                "run `metalswarm adopt`",
            )
        self._refuse_foreign(request)
        # A refresh checks no resource, and must not write into a state of a newer format either.
        _stored_if_readable(StoredResource.requested(request.urn, {}).stack)
        return answer()

    def _delete(self, request: Any, answer: Callable[[], Any]) -> Any:
        # A deletion never undoes its own replacement, also where the state was unreadable or an earlier run began it.
        if _thing(request.urn, request.id) in self._wanted:
            return Empty()
        self._refuse_foreign(request)
        return answer()

    def _refuse_foreign(self, request: Any) -> None:
        """Refuse a resource of another stack in a run without a preview, or without the program."""
        resource = StoredResource.requested(request.urn, _names(request.properties))
        stack = f"{resource.stack.rpartition('/')[0]}/{RUN.stack_of(resource.stack)}"
        if resource.stack == stack and resource.owner in (stack, self._owner):
            return
        try:
            stored = _stored(stack)
        except SettingsError as error:
            raise PlanRefused(
                f"it is unknown whether {resource.name} of {resource.owner} belongs to this stack, because the state "
                "cannot be read; nothing was touched",
                seen=error.problems[0],
                next_step="correct this error, so that `pulumi stack export` works without a prompt",
            ) from None
        # Without the program, only the state tells the first name of a renamed stack.
        plans = [other.owner for other in stored if other.kind == PLAN]
        owner = self._owner or (plans[0] if len(plans) == 1 else stack)
        refuse_foreign_resources(stored, owner=owner, stack=stack)


def _check_before_changes(owner: str, stack: str) -> None:
    """Refuse at the first resource what is known by then. Without a preview, other hosts would be half changed."""
    check_stored_resources(owner, stack)
    cli = cli_process.find_cli()
    selection = Selection.of(cli.arguments if cli else (), os.environ)
    stored = _stored_if_readable(owner)
    for resource in stored:
        if resource.tainted or selection.replaces(resource.urn):
            refuse_second_creation(resource, stored)


def check_stored_resources(owner: str, stack: str) -> None:
    """Refuse a state with resources of another stack. If it cannot be read, their deletion is still refused.

    :param owner: `project/stack` by which the settings identify this stack.
    :param stack: its present `project/stack`.
    :raises PlanRefused: with the way out.
    """
    refuse_foreign_resources(_stored_if_readable(owner), owner=owner, stack=stack)


def _stored_if_readable(owner: str) -> tuple[StoredResource, ...]:
    with suppress(SettingsError):  # the preview warns of it
        return _stored(owner)
    return ()


@cache
def _stored(owner: str) -> tuple[StoredResource, ...]:
    """Return Metalswarm's resources as the state had them when this run first asked."""
    return tuple(saved_state.load_state(owner).ours)


def _is_ours(urn: str) -> bool:
    return urn.count("::") >= 3 and StoredResource.requested(urn, {}).is_ours


def _names(properties: Mapping[str, Any]) -> dict[str, Any]:
    return {name: properties[name] for name in ("owner", "host", "hook", "cluster") if name in properties}


def _thing(urn: str, id_: str) -> tuple[str, str]:
    """Identify the real thing behind a resource. Its URN may have changed, but an id has only names and incarnation."""
    return StoredResource.requested(urn, {}).kind, id_
