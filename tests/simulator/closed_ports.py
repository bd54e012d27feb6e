"""The lists of the closed ports on the hosts. No packet is filtered."""

from collections.abc import Collection
from typing import TYPE_CHECKING

from metalswarm.features.closed_ports.files import HOME, Installed, program_of
from metalswarm.features.closed_ports.spec import ClosedPorts

if TYPE_CHECKING:
    from tests.simulator.connections import Ssh

_FILES, _LIST = f"{HOME}/rules", f"{HOME}/list"


def observe(ssh: Ssh) -> Installed:
    files, entries = ssh.read_all(_FILES, _LIST)
    if files is None or entries is None:
        return Installed()
    digest, _, interface = files.decode().partition(" ")
    nodes = (host for host in ssh.world.hosts.values() if host.swarm and host.swarm is ssh.host.swarm)
    learned = tuple(host.address for host in nodes)
    return Installed(True, digest, interface, tuple(entries.decode().splitlines()), learned)


def install(ctx: object, ssh: Ssh, spec: ClosedPorts, entries: Collection[str]) -> None:
    ssh.check()
    ssh.host.files[_FILES] = f"{program_of(spec).digest} {spec.interface}".encode()
    send_list(ssh, "", entries)


def send_list(ssh: Ssh, owner: str, entries: Collection[str]) -> None:
    if ssh.read(_FILES):
        ssh.host.files[_LIST] = "\n".join(sorted(entries)).encode()


def remove(ctx: object, ssh: Ssh) -> None:
    ssh.check()
    for path in (_FILES, _LIST):
        ssh.host.files.pop(path, None)
