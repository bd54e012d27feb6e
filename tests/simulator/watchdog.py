"""The watchdog service of the hosts."""

from typing import TYPE_CHECKING

from metalswarm.features.watchdog.files import SCRIPT
from metalswarm.features.watchdog.plan import State

if TYPE_CHECKING:
    from tests.simulator.connections import Ssh
    from tests.simulator.swarm import Swarm


def read_state(ssh: Ssh) -> State:
    return State.RUNNING if ssh.read(SCRIPT.installed) else State.MISSING


def install(ssh: Ssh, deadline: object) -> None:
    ssh.check()
    ssh.host.files[SCRIPT.installed] = b"script"


def uninstall(ssh: Ssh, deadline: object) -> None:
    ssh.check()
    del ssh.host.files[SCRIPT.installed]


def retire_removed(swarm: Swarm) -> None:
    """Let the hosts leave that hear from the leader that their node was removed."""
    for host in swarm.world.hosts.values():
        is_removed = host.node in swarm.removed and host.node not in swarm.nodes
        if is_removed and host.reachable and host.running and SCRIPT.installed in host.files:
            swarm.world.log(f"{host.name}: its watchdog leaves the swarm")
            for container in [*host.containers.values()]:
                swarm.world.stop(host, container)
            host.swarm, host.node, host.manager = None, "", False
