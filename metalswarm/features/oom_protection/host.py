"""Consul's OOM score on a host."""

from metalswarm.consul.spec import UNIT
from metalswarm.features.oom_protection.plan import PROGRAM, SCORE
from metalswarm.features.program_host import ProgramOnHost
from metalswarm.ssh.session import Ssh

# A host that is itself a container may not lower a score, which systemd accepts too.
_ADJUST = """
agent=$(systemctl show --property=MainPID --value "$1")
[ "${agent:-0}" = 0 ] || echo "$2" >"/proc/$agent/oom_score_adj" || systemd-detect-virt --quiet --container
"""


class Host(ProgramOnHost[bool]):
    program = PROGRAM

    def apply(self) -> str:
        if self.spec:
            adjust_running_agent(self.ssh)
        return super().apply()


def adjust_running_agent(ssh: Ssh) -> None:
    """systemd applies the drop-in only at the next start."""
    ssh.script(_ADJUST, UNIT, str(SCORE))
