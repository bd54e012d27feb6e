"""The port of a keeper. No I/O."""

from collections.abc import Iterator

from metalswarm.settings.models.feature_ports import FeaturePort
from metalswarm.settings.spec import Fleet


def needed_ports(fleet: Fleet, host: str) -> Iterator[FeaturePort]:
    for cluster in fleet.clusters.values():
        wanted = cluster.backup.volumes
        if wanted and host in wanted.keepers:
            members = tuple(name for name in cluster.hosts if name != host)
            yield FeaturePort(f"{wanted.port}/tcp", "volume backups", members)
