"""The watchdog service of the hosts."""

from typing import TYPE_CHECKING

from metalswarm.features.watchdog.plan import SCRIPT

if TYPE_CHECKING:
    from tests.simulator.swarm import Swarm


def retire_removed(swarm: Swarm) -> None:
    """Let the hosts leave that hear from the leader that their node was removed."""
    for host in swarm.world.hosts.values():
        is_removed = host.node in swarm.removed and host.node not in swarm.nodes
        if is_removed and host.reachable and host.running and SCRIPT.installed in host.files:
            swarm.world.log(f"{host.name}: its watchdog leaves the swarm")
            for container in [*host.containers.values()]:
                swarm.world.stop(host, container)
            host.swarm, host.node, host.manager = None, "", False
