"""The states of a project's stacks. Pulumi exports them without their passphrases."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.parallel import in_parallel
from metalswarm.pki.seed_traces import SeedTraces
from metalswarm.settings.codec import unpack
from metalswarm.settings.spec import Fleet

Ask = Callable[..., str]
"""Runs the Pulumi CLI with these arguments, and returns its output. Raises SettingsError if that fails."""

_EXPORTS_AT_ONCE = 8


@dataclass(frozen=True)
class Environment:
    """A stack of the project.

    :ivar name: as Pulumi lists it, which may include an organisation.
    :ivar owner: in the markers of its hosts; empty before its first update.
    :ivar fleet: settings of its last update; None if it has none, or if they are encrypted.
    :ivar unreadable: the reason why its state cannot be read; empty if it can.
    :ivar has_keys: a host has keys from its seeds, even if a state up to release 0.5 has no `traces` of them.
    """

    name: str
    owner: str = ""
    traces: SeedTraces = field(default_factory=SeedTraces)
    fleet: Fleet | None = None
    unreadable: str = ""
    has_keys: bool = False

    @property
    def short_name(self) -> str:
        """Name without the organisation, as in the name of the stack file."""
        return self.name.rpartition("/")[2]


def environment_of(name: str, state: Mapping[str, Any]) -> Environment:
    """Describe a stack.

    :param state: output of `pulumi stack export`, in which secrets are encrypted.
    """
    resources = (state.get("deployment") or {}).get("resources") or ()
    plan: Mapping[str, Any] = next((entry for entry in resources if entry["type"].endswith(":FleetPlan")), {})
    inputs, outputs = plan.get("inputs") or {}, plan.get("outputs") or {}
    identities = [entry["outputs"] for entry in resources if entry["type"].endswith(":ClusterIdentity")]
    traces = SeedTraces(
        {identity["cluster"]: identity["certificate"] for identity in identities},
        {identity["cluster"]: identity["uuid"] for identity in identities},
        outputs.get("seed_mark", ""),
    )
    settings = inputs.get("settings")
    fleet = unpack(Fleet, settings) if settings and isinstance(settings, str) else None
    has_keys = bool(traces) or any(entry["type"].endswith(":DockerEngine") for entry in resources)
    return Environment(name, inputs.get("owner", ""), traces, fleet, has_keys=has_keys)


def read_environments(ask: Ask, *, without: str = "") -> list[Environment]:
    """Read the stacks of the project in the current backend.

    :param without: leave out the stacks of this name. Those of all organisations share one stack file.
    :raises SettingsError: the stacks cannot be listed.
    """
    listed = {str(entry["name"]): entry for entry in json.loads(ask("stack", "ls", "--json"))}

    def read(name: str) -> Environment:
        if listed[name].get("resourceCount") == 0:
            return Environment(name)
        try:
            return environment_of(name, json.loads(ask("stack", "export", "--stack", name)))
        except SettingsError as error:
            return Environment(name, unreadable=error.problems[0])
        except (ValueError, KeyError, TypeError) as error:
            return Environment(name, unreadable=f"this release does not understand its state: {error}")

    names = [name for name in listed if name.rpartition("/")[2] != without]
    return list(in_parallel(read, names, limit=_EXPORTS_AT_ONCE).values())
