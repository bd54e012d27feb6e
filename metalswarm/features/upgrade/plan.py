"""Decisions about package upgrades."""

from dataclasses import dataclass

from metalswarm.actions import Action, Step, Verb
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan


@dataclass(frozen=True)
class Seen:
    """A host's upgrades.

    :ivar finished: the one with the wanted label.
    :ivar begun: one with any label has begun and is not finished.
    """

    finished: bool
    begun: bool


class Upgrade(Feature[str, Seen]):
    name = key = "upgrade"
    drains = True

    def describe(self, old: str | None, new: str | None, *, first: bool) -> Step | None:
        text = f"packages are upgraded ({new}), with a reboot if needed"
        return Step(text, may=map(Action, (Verb.UPGRADE, Verb.REBOOT))) if new else None

    def plan(self, spec: str | None, seen: Seen) -> Plan:
        if spec and not seen.finished:
            return Plan((Difference("upgrade", f"{spec} is not finished"),))
        return Plan(tidies=seen.begun)


FEATURE = Upgrade()
