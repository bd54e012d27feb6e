"""The traffic between the hosts that can hold a floating address. No I/O."""

from collections.abc import Iterator

from metalswarm.features.floating.spec import NAME, candidates
from metalswarm.settings.models.feature_ports import VRRP, FeaturePort
from metalswarm.settings.spec import Fleet


def needed_ports(fleet: Fleet, host: str) -> Iterator[FeaturePort]:
    wanted = fleet.hosts[host]
    if wanted.cluster and NAME in wanted.features:
        others = tuple(name for name in candidates(fleet, wanted.cluster) if name != host)
        yield FeaturePort(VRRP, "the floating address", others)
