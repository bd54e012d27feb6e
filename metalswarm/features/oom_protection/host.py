"""Consul's OOM score on a host."""

from metalswarm.consul.spec import UNIT
from metalswarm.features.contract import OnHost
from metalswarm.features.oom_protection.plan import DROP_IN, SCORE
from metalswarm.host.service import UNIT_FOLDER, ensure_units
from metalswarm.ssh.session import Ssh

_NAME = f"{UNIT}.d/metalswarm-oom.conf"
PATH = f"{UNIT_FOLDER}/{_NAME}"

# A host that is itself a container may not lower a score, which systemd accepts too.
_ADJUST = """
agent=$(systemctl show --property=MainPID --value "$1")
[ "${agent:-0}" = 0 ] || echo "$2" >"/proc/$agent/oom_score_adj" || systemd-detect-virt --quiet --container
"""


class Host(OnHost[bool, str | None]):
    def observe(self) -> str | None:
        content = self.ssh.read(PATH) if self.spec or self.change.expected else None
        return None if content is None else content.decode(errors="replace")

    def apply(self) -> str:
        (install if self.spec else uninstall)(self.ssh)
        return ""


def install(ssh: Ssh) -> None:
    """Adjust a running agent too, because systemd applies the drop-in only at the next start."""
    ssh.script(_ADJUST, UNIT, str(SCORE))
    ensure_units(ssh, {_NAME: DROP_IN})


def uninstall(ssh: Ssh) -> None:
    ssh.remove(PATH)
