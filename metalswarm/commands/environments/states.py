"""The states of a project's stacks. Pulumi exports them without their passphrases."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field

from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.parallel import in_parallel
from metalswarm.pki.seed_traces import SeedTraces
from metalswarm.settings.spec import Fleet
from metalswarm.stored.state import State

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
    :ivar has_keys: a host has keys from its seeds, even if the state has no `traces` of them.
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


def environment_of(name: str, state: State) -> Environment:
    """Describe a stack. Its secret settings may be encrypted."""
    identities = [identity.outputs for identity in state.of_kind("ClusterIdentity")]
    traces = SeedTraces(
        {identity["cluster"]: identity["certificate"] for identity in identities},
        {identity["cluster"]: identity["uuid"] for identity in identities},
        state.plan.outputs.get("seed_mark", "") if state.plan else "",
    )
    has_keys = bool(traces or state.of_kind("DockerEngine"))
    return Environment(name, state.plan_inputs.get("owner", ""), traces, state.fleet, has_keys=has_keys)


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
            return environment_of(name, State(json.loads(ask("stack", "export", "--stack", name))))
        except SettingsError as error:
            return Environment(name, unreadable=error.problems[0])
        except PlanRefused as error:
            return Environment(name, unreadable=error.what)
        except (ValueError, KeyError, TypeError) as error:
            return Environment(name, unreadable=f"this version does not understand its state: {error}")

    names = [name for name in listed if name.rpartition("/")[2] != without]
    return list(in_parallel(read, names, limit=_EXPORTS_AT_ONCE).values())
