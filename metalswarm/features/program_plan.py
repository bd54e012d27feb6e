"""Decisions about a feature that is a program on a host."""

from typing import ClassVar

from metalswarm.features.contract import Feature, Plan
from metalswarm.host.program import ProgramState


class ProgramFeature[Spec](Feature[Spec, ProgramState]):
    """A host with a spec has the program, and any other has nothing of it.

    :cvar subject: its name in messages about a host.
    """

    removable = True
    subject: ClassVar[str]

    def plan(self, spec: Spec | None, seen: ProgramState) -> Plan:
        return Plan(seen.differences(self.subject, is_wanted=spec is not None))
