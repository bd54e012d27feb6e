"""Decisions about the values in `settings`."""

from collections.abc import Mapping

from metalswarm.actions import Step
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan

Values = Mapping[str, str]


class Timezone(Feature[Values, Values]):
    name = "timezone"
    key = "settings"

    def describe(self, old: Values | None, new: Values | None, *, first: bool) -> Step | None:
        old, new = old or {}, new or {}
        changed = [f"{name} becomes {value}" for name, value in new.items() if old.get(name) != value]
        changed += [f"{name} is no longer managed and stays as it is" for name in old if name not in new]
        return Step(", ".join(changed))

    def plan(self, spec: Values | None, seen: Values) -> Plan:
        wanted = (spec or {}).items()
        return Plan(tuple(Difference(name, seen[name], value) for name, value in wanted if seen[name] != value))


FEATURE = Timezone()
