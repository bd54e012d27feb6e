"""Declaration of Consul's OOM score."""

from metalswarm.features.program_plan import OfEveryMember
from metalswarm.host.program import HostProgram

SCORE = -500
"""The same as that of Docker Engine."""
# A change of the unit itself would restart the agent.
PROGRAM = HostProgram(units={"consul.service.d/metalswarm-oom.conf": f"[Service]\nOOMScoreAdjust={SCORE}\n"})


class OomProtection(OfEveryMember):
    name = "oom_protection"
    subject = "drop-in for the OOM score of Consul"
    revision = PROGRAM.revision


FEATURE = OomProtection()
