"""References of a component to hosts and other components."""

from collections.abc import Sequence

import pulumi

from metalswarm.components.internal.collection import Component
from metalswarm.components.internal.fleet import BuiltFleet
from metalswarm.settings.access import with_port


def addresses(built: BuiltFleet, hosts: Sequence[str], port: int) -> list[str]:
    return [with_port(built.fleet.hosts[host].access.address, port) for host in hosts]


def checked[C: Component](path: str, value: object, kind: type[C]) -> C:
    if not isinstance(value, kind):
        raise pulumi.RunError(f"{path} = {shown(value)}: has the wrong type; allowed: a {kind.__name__}")
    return value


def shown(value: object) -> str:
    if isinstance(value, Component):
        return str(value._given)
    return repr(value) if value is None or isinstance(value, str | int) else type(value).__name__
