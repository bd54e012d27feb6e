"""Hooks: commands that run when a host is ready, after it joins its cluster, or before it leaves."""

from collections.abc import Mapping
from typing import Annotated, Any, Literal, Self

from pydantic import Field, model_validator

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.models.tuning import HOOK as TUNING
from metalswarm.settings.models.tuning import TuningModel, tuning_hook
from metalswarm.settings.spec import HookSpec, Moment
from metalswarm.settings.values.fields import Duration, Flag, Name, Profile
from metalswarm.settings.values.rules import Rules, problem

_NONE = "none"


def _command(value: Any) -> Any:
    if isinstance(value, list) and all(isinstance(line, str) for line in value):
        value = "\n".join(value)
    if isinstance(value, str) and not value.strip():
        raise problem("is empty", "a shell command, or a list of them")
    return value


Command = Annotated[
    str,
    Rules(before=_command, schema={"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}}]}),
]


class HookModel(Model):
    """Commands that run at one point in a host's life. A hook needs either `after` or `before`.

    :ivar after: `ready` is before Docker and Consul are installed, and `join` after the host has joined the swarm.
    :ivar before: `leave` is before the host leaves.
    :ivar run: shell command or list of commands, run as root with `sh -e`.
    :ivar update: replaces `run` on hosts where an earlier version of the hook has run.
    :ivar delete: runs when the hook is removed, and before the host leaves or is reinstalled.
    :ivar stdin: profile of a secret to pass as standard input.
    :ivar deadline: timeout of one command, in seconds.
    :ivar drain: drain a swarm node first, and change hosts in batches.
    :ivar here: run on this workstation, once per host.
    """

    after: Literal["ready", "join"] | None = None
    before: Literal["leave"] | None = None
    run: Command
    update: Command | None = None
    delete: Command | None = None
    stdin: Profile | None = None
    deadline: Duration = 600
    drain: Flag = False
    here: Flag = False

    @model_validator(mode="after")
    def _has_one_moment(self) -> Self:
        if (self.after is None) == (self.before is None):
            raise problem("needs one moment", "after: ready, after: join, or before: leave")
        if self.before and (self.update or self.delete or self.drain):
            raise problem("runs only once, on a host that leaves anyway", "run, without update, delete and drain")
        return self

    @property
    def moment(self) -> Moment:
        return Moment(f"after {self.after}" if self.after else f"before {self.before}")

    def resolve(self) -> HookSpec:
        return HookSpec(
            self.moment,
            self.run,
            self.update or "",
            self.delete or "",
            self.stdin or "",
            self.deadline,
            self.drain,
            self.here,
        )


def _unset(value: Any) -> Any:
    return None if value == _NONE else value


def _or_none(schema: dict[str, Any]) -> None:
    """Add the value that removes a hook of the stack or the pool."""
    (hook,) = schema["patternProperties"].values()
    hook["anyOf"] = [part for part in hook["anyOf"] if part.get("type") != "null"] + [{"const": _NONE}]


Hooks = Annotated[dict[Name, Annotated[HookModel | None, Rules(before=_unset)]], Field(json_schema_extra=_or_none)]


def resolve_hooks(
    *layers: Mapping[str, HookModel | None], tuning: TuningModel | None, joins: bool
) -> dict[str, HookSpec]:
    """Return the hooks of a host by name, sorted, because they run in this order.

    :param layers: hooks of the stack, the pool and the host. A later layer replaces or removes those of the same name.
    :param tuning: profile of the pool.
    :param joins: the host is in a cluster.
    """
    merged: dict[str, HookModel | None] = {}
    for layer in layers:
        merged |= layer
    found = {name: hook.resolve() for name, hook in merged.items() if hook}
    if tuning and (hook := tuning_hook(tuning)):
        found[TUNING] = hook
    return {name: hook for name, hook in sorted(found.items()) if joins or hook.moment is not Moment.JOIN}


def find_hook(document: Mapping[str, Any], name: str, *, host: str, pool: str) -> str:
    """Return the path of a host's hook in the settings, or an empty string if no key has its name.

    :param document: settings as in the stack file.
    """
    for path in (("hosts", host), ("pools", pool), ()):
        place: Mapping[str, Any] = document
        for key in (*path, "hooks"):
            place = place.get(key) or {}
        if name in place:
            return ".".join((*path, "hooks", name))
    return ""
