"""The ports of the floating address, compared with those that the services publish. No I/O."""

from collections.abc import Iterator

from metalswarm.compose.checked import CheckedCluster, CheckedService
from metalswarm.features.floating.spec import candidates
from metalswarm.model.finding import Finding


def check_services(checked: CheckedCluster) -> Iterator[Finding]:
    """Warn of a port that is published only on hosts which cannot hold the address."""
    holders = candidates(checked.fleet, checked.cluster.id)
    if not holders:
        return
    spec = next(iter(holders.values()))
    for port in spec.ports:
        publishers = [service for service in checked.services if _serving_hosts(service, port)]
        serving = {host for service in publishers for host in _serving_hosts(service, port)}
        if serving and serving.isdisjoint(holders):
            pools = ", ".join(sorted({checked.fleet.hosts[host].pool for host in serving}))
            yield Finding.warning(
                "floating-port",
                f"cluster {checked.cluster.name}",
                f"port {port} does not answer at the floating address {spec.address}, because {publishers[0]} "
                "publishes it only on hosts that cannot hold the address. "
                f"Set `clusters.{checked.cluster.name}.floating.pools: [{pools}]` in the stack file",
            )


def _serving_hosts(service: CheckedService, port: int) -> frozenset[str]:
    """Return the hosts on which a service may answer at a TCP port."""
    for entry in service.ports:
        if str(entry.get("published")) == str(port) and (entry.get("protocol") or "tcp") == "tcp":
            return service.fitting if entry.get("mode") == "host" else frozenset(service.hosts)
    return frozenset()
