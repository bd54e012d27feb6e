"""A stack's state. No other module knows the structure of `pulumi stack export`. No I/O."""

import json
from collections.abc import Mapping
from dataclasses import replace
from functools import cached_property
from typing import Any

from metalswarm.settings.codec import unpack
from metalswarm.settings.spec import Fleet
from metalswarm.stored.formats import plan_format, refuse_newer_format
from metalswarm.stored.migrations.fleet_plan import with_applied_settings
from metalswarm.stored.migrations.resources import migrate_properties
from metalswarm.stored.resource import OURS, PLAN, StoredResource
lazy from metalswarm.settings.reading.in_code import COMPONENT_TYPE  # it loads pydantic

# Source: Pulumi, sdk/go/common/resource/sig.
_SIGNATURE, _SECRET = "4dabf18193072939515e22adb298388d", "1b47061264138c4ac30d75fd1eb44270"


class State:
    """Resources of a stack, in the present format. They are converted on demand, because a stack may have thousands.

    :param export: output of `pulumi stack export`; None for a stack without resources.
    :raises PlanRefused: its format is newer than this version.
    """

    def __init__(self, export: Mapping[str, Any] | None = None) -> None:
        self._entries: list[Mapping[str, Any]] = ((export or {}).get("deployment") or {}).get("resources") or []
        for plan in self._entries_of(PLAN):
            refuse_newer_format("the stack's state", plan_format(plan.get("inputs") or {}))

    @cached_property
    def resources(self) -> tuple[StoredResource, ...]:
        """All resources, including those of the user's program. Each comes after those that it needs."""
        return tuple(map(self._resource, self._entries))

    @property
    def ours(self) -> list[StoredResource]:
        """Resources that have a provider in Metalswarm."""
        return [resource for resource in self.resources if resource.is_ours]

    def of_kind(self, *kinds: str) -> list[StoredResource]:
        """Return Metalswarm's resources of some types, like `HostReady`."""
        return [self._resource(entry) for entry in self._entries_of(*kinds)]

    def outputs(self, kind: str) -> list[Mapping[str, Any]]:
        """Return the outputs of each resource of a type, without those that are being deleted."""
        return [resource.outputs for resource in self.of_kind(kind) if resource.outputs and not resource.superseded]

    def host_outputs(self, kind: str, host: str) -> Mapping[str, Any]:
        """Return the outputs of a host's resource; nothing if the state lacks it."""
        return next((outputs for outputs in self.outputs(kind) if outputs.get("host") == host), {})

    @cached_property
    def plan(self) -> StoredResource | None:
        """`FleetPlan`; None before the first update, and after a destroy."""
        return next(iter(self.of_kind(PLAN)), None)

    @property
    def plan_inputs(self) -> Mapping[str, Any]:
        return self.plan.inputs if self.plan else {}

    @property
    def was_updated(self) -> bool:
        """True if an update has begun to change hosts, and the stack was not destroyed since."""
        return self.plan is not None

    @cached_property
    def fleet(self) -> Fleet | None:
        """Settings of the last update; None without one, or if they are encrypted."""
        settings = self.plan_inputs.get("settings")
        return unpack(Fleet, settings) if settings and isinstance(settings, str) else None

    @property
    def program_fleet(self) -> Fleet | None:
        """Settings of the last update if the program has them in Python, not the stack file."""
        in_program = self.program_swarms or any(entry["type"].startswith(COMPONENT_TYPE) for entry in self._entries)
        return self.fleet if in_program else None

    @property
    def program_swarms(self) -> set[str]:
        """Names of the clusters that the program describes with `metalswarm.Swarm`."""
        return {resource.urn.rpartition("::")[2] for resource in self.resources if resource.kind == "Swarm"}

    @property
    def host_keys(self) -> dict[str, str]:
        """SSH host key that the last update found on each host."""
        return {ready["host"]: ready["host_key"] for ready in self.outputs("HostReady") if ready.get("host_key")}

    @property
    def revoked_keys(self) -> dict[str, str]:
        """Names of the SSH keys that the stack has revoked, by digest."""
        return dict(self.plan_inputs.get("revoked_keys", {}))

    def bmc_guid(self, host: str) -> str:
        """Return the GUID that the last update found on a host's BMC; empty if there is none."""
        return str(self.host_outputs("BootDevice", host).get("bmc_guid") or "")

    @property
    def has_secrets(self) -> bool:
        """True if the state has secret settings, which only an export with `--show-secrets` shows."""
        ours = (entry for entry in self._entries if entry["type"].startswith(OURS))
        sides = (entry.get(side) or {} for entry in ours for side in ("inputs", "outputs"))
        return any(_is_secret(value) for properties in sides for value in properties.values())

    @classmethod
    def revealed(cls, export: Mapping[str, Any]) -> State:
        """Return a state with plain values in Metalswarm's resources. Others keep no inputs and outputs.

        :param export: output of `pulumi stack export --show-secrets`.
        """
        entries = [
            _decrypted(entry) if entry["type"].startswith(OURS) else {**entry, "inputs": {}, "outputs": {}}
            for entry in cls(export)._entries
        ]
        return cls({"deployment": {"resources": entries}})

    def _entries_of(self, *kinds: str) -> list[Mapping[str, Any]]:
        types = {OURS + kind for kind in kinds}
        return [entry for entry in self._entries if entry["type"] in types]

    def _resource(self, entry: Mapping[str, Any]) -> StoredResource:
        kind = entry["type"].removeprefix(OURS)
        needs = (*entry.get("dependencies", ()), entry.get("parent"), entry.get("provider", "").rpartition("::")[0])
        resource = StoredResource(
            entry.get("urn", ""),
            entry["type"],
            migrate_properties(kind, entry.get("inputs") or {}),
            migrate_properties(kind, entry.get("outputs") or {}),
            id=entry.get("id", ""),
            needs=tuple(filter(None, needs)),
            superseded=bool(entry.get("delete")),
            awaits_replacement=bool(entry.get("pendingReplacement")),
            tainted=bool(entry.get("taint")),
            protected=bool(entry.get("protect")),
        )
        for applied in self.of_kind("AppliedSettings") if kind == PLAN else ():
            resource = replace(resource, inputs=with_applied_settings(resource.inputs, applied.inputs))
        return resource


def _is_secret(value: Any) -> bool:
    return isinstance(value, Mapping) and value.get(_SIGNATURE) == _SECRET


def _decrypted(value: Any) -> Any:
    if _is_secret(value):
        return _decrypted(json.loads(value["plaintext"]))
    if isinstance(value, Mapping):
        return {key: _decrypted(member) for key, member in value.items()}
    return [*map(_decrypted, value)] if isinstance(value, list) else value
