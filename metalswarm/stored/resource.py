"""One resource in a stack's state."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

OURS = "pulumi-python:dynamic/metalswarm:"
"""Beginning of the type of each resource that has a provider in Metalswarm."""

PLAN = "FleetPlan"


@dataclass(frozen=True)
class StoredResource:
    """A resource in the state, or in a request of Pulumi's engine.

    :ivar inputs, outputs: secret settings are encrypted unless the state is revealed. Names are never secret.
    :ivar needs: URNs of its dependencies, its parent and its provider.
    :ivar superseded: its replacement exists, and its deletion is pending.
    :ivar awaits_replacement: an update has deleted it, and has not created it again.
    :ivar tainted: `pulumi state taint` has marked it.
    """

    urn: str
    type: str
    inputs: Mapping[str, Any] = field(default_factory=dict, repr=False)
    outputs: Mapping[str, Any] = field(default_factory=dict, repr=False)
    id: str = ""
    needs: tuple[str, ...] = ()
    superseded: bool = False
    awaits_replacement: bool = False
    tainted: bool = False
    protected: bool = False

    @classmethod
    def requested(cls, urn: str, inputs: Mapping[str, Any]) -> StoredResource:
        """Return the resource in a request, where only the URN has the type."""
        return cls(urn, urn.split("::")[2].rpartition("$")[2], inputs)

    @property
    def is_ours(self) -> bool:
        return self.type.startswith(OURS)

    @property
    def exists(self) -> bool:
        return not (self.superseded or self.awaits_replacement)

    @property
    def stack(self) -> str:
        """`project/stack` in the URN."""
        stack, project = self.urn.removeprefix("urn:pulumi:").split("::")[:2]
        return f"{project}/{stack}"

    @property
    def kind(self) -> str:
        """Last part of the type, like `SwarmNode`."""
        return self.type.rpartition(":")[2]

    @property
    def name(self) -> str:
        return self.urn.split("::", 3)[3]

    @property
    def owner(self) -> str:
        """`project/stack` that has created it."""
        return str(self.inputs.get("owner") or self.stack)

    @property
    def subject(self) -> tuple[Any, ...]:
        """Real thing that it stands for; empty if its inputs do not name one."""
        if "host" in self.inputs:
            return self.kind, self.inputs["host"], self.inputs.get("hook")
        if "cluster" in self.inputs:
            return self.kind, self.inputs["cluster"]
        return (PLAN,) if self.kind == PLAN else ()
