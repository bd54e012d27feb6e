"""The port at which the proxies reach lego. No I/O."""

from collections.abc import Iterator

from metalswarm.features.https.program.settings import CHALLENGE_PORT
from metalswarm.settings.models.feature_ports import FeaturePort
from metalswarm.settings.spec import Fleet


def needed_ports(fleet: Fleet, host: str) -> Iterator[FeaturePort]:
    cluster = fleet.clusters.get(fleet.hosts[host].cluster or "")
    if cluster and cluster.https and host in cluster.managers:
        others = tuple(name for name in cluster.managers if name != host)
        yield FeaturePort(f"{CHALLENGE_PORT}/tcp", "HTTPS certificates", others, for_containers=True)
