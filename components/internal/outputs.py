"""Outputs of the stack: the Docker API of each cluster."""

from metalswarm.settings.access import with_port
from metalswarm.settings.spec import EngineRule, Fleet


def fleet_outputs(fleet: Fleet) -> dict[str, str]:
    """Return the managers' addresses by cluster, separated by spaces. Any of them works for `docker -H`.

    They depend on the settings only, so a preview knows them.
    """
    return {
        cluster.name: " ".join(
            f"tcp://{with_port(fleet.hosts[host].access.own_address, cluster.swarm.port)}"
            for host in cluster.managers
            # With `engine: keep`, the engine offers no API port.
            if fleet.hosts[host].engine is not EngineRule.KEEP
        )
        for cluster in fleet.clusters.values()
    }
