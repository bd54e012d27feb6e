"""Decisions about Consul's OOM score."""

from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Plan
from metalswarm.features.every_member import OfEveryMember
from metalswarm.host.script import revision_of

SCORE = -500
"""The same as that of Docker Engine."""
# A change of the unit itself would restart the agent.
DROP_IN = f"[Service]\nOOMScoreAdjust={SCORE}\n"


class OomProtection(OfEveryMember[str | None]):
    """It observes the text of the drop-in."""

    name = "oom_protection"
    revision = revision_of(DROP_IN)

    def plan(self, spec: bool | None, seen: str | None) -> Plan:
        if seen == (DROP_IN if spec else None):
            return Plan(())
        state = {None: "is missing", DROP_IN: "is installed"}.get(seen, "has other contents")
        return Plan((Difference("OOM score of Consul", f"its drop-in {state}"),))


FEATURE = OomProtection()
