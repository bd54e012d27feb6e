"""Exceptions to the rule that only the hosts of a cluster reach its ports."""

from typing import Annotated, Any

from pydantic import Field

from metalswarm.features.closed_ports.spec import BMC
from metalswarm.features.firewall.config import Networks
from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.values.fields import Flag
from metalswarm.settings.values.rules import Rules, problem


def _target(value: Any) -> Any:
    if value == BMC or (type(value) is int and 0 < value < 65536):
        return value
    raise problem("is neither a port nor `bmc`", "a port like 2475, or bmc")


_Target = Annotated[Any, Rules(_target, schema={"anyOf": [{"type": "integer"}, {"enum": [BMC]}]})]


class ClosedPortsModel(Model):
    """Exceptions to the closed ports of a cluster."""

    admins: Networks = Field(default=[], description="more addresses and networks that reach the APIs and consoles")
    members: Networks = Field(default=[], description="more addresses and networks that reach all cluster ports")
    containers: list[_Target] = Field(default=[], description="cluster ports that all containers reach; `bmc` for BMCs")
    enabled: Flag = Field(default=True, description="`false` opens the cluster's ports to everyone")


Config, LEVELS = ClosedPortsModel, ("stack", "cluster")
