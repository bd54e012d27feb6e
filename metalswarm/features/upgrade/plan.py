"""Decisions about package upgrades. A host is seen as having finished the wanted label, or not."""

from __future__ import annotations

from metalswarm.actions import Action, Line, Verb
from metalswarm.features.contract import Feature, Plan
from metalswarm.settings.spec import Fleet


class Upgrade(Feature[str, bool]):
    name = key = "upgrade"
    drains = True

    def spec(self, fleet: Fleet, host: str) -> str | None:
        return fleet.hosts[host].upgrade or None

    def describe(self, old: str | None, new: str | None, *, first: bool) -> Line | None:
        text = f"packages are upgraded ({new}), with a reboot if needed"
        return Line(text, may=map(Action, (Verb.UPGRADE, Verb.REBOOT))) if new else None

    def plan(self, spec: str | None, seen: bool) -> Plan:
        return Plan((f"upgrade: {spec} is not finished",) if spec and not seen else ())


FEATURE = Upgrade()
