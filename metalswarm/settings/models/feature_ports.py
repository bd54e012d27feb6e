"""Ports that host features need. `ports.py` of a feature has the function `needed_ports(fleet, host)`."""

from dataclasses import dataclass

from metalswarm.settings.models.features import feature_modules
from metalswarm.settings.spec import Fleet

VRRP = "vrrp"
"""Stands for IP protocol 112 to the groups in 224.0.0.0/24, which has no port."""


@dataclass(frozen=True)
class FeaturePort:
    """A port of a host that other hosts must reach.

    :ivar port: as in "8000/tcp", or :data:`VRRP`.
    :ivar purpose: for messages, as in "the floating address".
    :ivar clients: names of the hosts that connect to it.
    :ivar for_containers: containers on these hosts connect to it too.
    """

    port: str
    purpose: str
    clients: tuple[str, ...]
    for_containers: bool = False


def feature_ports(fleet: Fleet, host: str) -> list[FeaturePort]:
    return [port for module in feature_modules("ports").values() for port in module.needed_ports(fleet, host)]
