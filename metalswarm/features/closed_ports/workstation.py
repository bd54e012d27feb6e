"""Access to the APIs and consoles for a workstation that can log in to the hosts."""

from collections.abc import Collection

from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.closed_ports import remote
from metalswarm.features.closed_ports.plan import FEATURE
from metalswarm.host.connection import connect
from metalswarm.parallel import in_parallel

_SECONDS = 5.0


def admit_workstation(ctx: Context, hosts: Collection[str]) -> None:
    """Open the APIs of these hosts to this machine. A host that does not answer gets a line of progress."""

    def admit(host: str) -> None:
        spec = FEATURE.spec(ctx.fleet, host)
        if spec and spec.enabled and not (spec.has_firewall or ctx.fleet.hosts[host].hold):
            try:
                remote.admit_workstation(connect(ctx, host, _SECONDS), ctx.fleet.owner)
            except HostError as error:
                ctx.run.progress(f"{host}: its APIs were not opened to this machine: {error.brief}")

    in_parallel(admit, hosts)
