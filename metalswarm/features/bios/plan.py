"""Decisions about BIOS settings."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from metalswarm.actions import Action, Step, Verb
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan

Values = Mapping[str, Any]


@dataclass(frozen=True)
class Seen:
    """A host's BIOS.

    :ivar differing: each wanted value that is not current.
    :ivar staged: the values that an unfinished update has made pending.
    """

    differing: tuple[Difference, ...]
    staged: Values


class Bios(Feature[Values, Seen]):
    name = key = "bios"
    drains = needs_bmc = True

    def describe(self, old: Values | None, new: Values | None, *, first: bool) -> Step | None:
        if values := [f"{name}: {value}" for name, value in (new or {}).items() if (old or {}).get(name) != value]:
            text = f"the host reboots unless its BIOS has these settings already ({', '.join(values)})"
            return Step(text, may=map(Action, (Verb.CHANGE_BIOS, Verb.REBOOT)))
        return Step("BIOS settings that are no longer managed keep their current values")

    def plan(self, spec: Values | None, seen: Seen) -> Plan:
        still_due = seen.staged == spec and seen.differing
        differences = (replace(setting, subject=f"BIOS setting {setting.subject}") for setting in seen.differing)
        return Plan(tuple(differences), tidies=bool(seen.staged and not still_due))


FEATURE = Bios()
