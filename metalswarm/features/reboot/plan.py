"""Decisions about reboot labels."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.actions import Action, Step, Verb
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan


@dataclass(frozen=True)
class Seen:
    """The progress of a host with the wanted label.

    :ivar noted: its note says that it has rebooted.
    :ivar proven: an update with this label has finished.
    """

    rebooted: bool = True
    noted: bool = True
    proven: bool = True


class Reboot(Feature[str, Seen]):
    name = key = "reboot"
    drains = True

    def stored(self, props: Mapping[str, Any]) -> str | None:
        return props.get("reboot") or props.get("rebooted") or None

    def outputs(self, old: str | None, new: str | None) -> dict[str, Any]:
        # The host remembers its last label too, and does not reboot when that label comes back.
        return {"rebooted": old} if old and not new else {}

    def describe(self, old: str | None, new: str | None, *, first: bool) -> Step | None:
        if new and first:
            return Step(f"the host reboots ({new}) if its system has had another label", may=[Action(Verb.REBOOT)])
        return Step(f"the host reboots ({new})", [Action(Verb.REBOOT)]) if new else None

    def plan(self, spec: str | None, seen: Seen) -> Plan:
        if not seen.rebooted:
            return Plan((Difference("reboot", f"{spec} is not finished"),))
        # A hook that was corrected after a failed health check needs the reboot again.
        return Plan(tidies=not seen.noted, after_hooks="" if seen.proven else f"its reboot label is {spec}")


FEATURE = Reboot()
