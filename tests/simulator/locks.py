"""Locks on hosts. Like real ones, they end with their process or their connection."""

from dataclasses import dataclass

from metalswarm.host.lock import Busy
from tests.simulator.connections import Ssh


@dataclass(eq=False)
class Lock:
    ssh: Ssh
    mode: str
    holder: str

    @property
    def is_held(self) -> bool:
        return self in self.ssh.host.locks and self.ssh.host.reachable

    def close(self) -> None:
        if self in self.ssh.host.locks:
            self.ssh.host.locks.remove(self)


def try_lock(ssh: Ssh, path: str, mode: str, holder: str) -> Lock | Busy:
    ssh.check()
    for other in ssh.host.locks:
        if "exclusive" in (mode, other.mode):
            return Busy(other.holder)
    ssh.host.locks.append(Lock(ssh, mode, holder))
    return ssh.host.locks[-1]
