"""Questions to the other hosts that can hold a floating address."""

from collections.abc import Collection

from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.floating.answers import Candidate
from metalswarm.features.floating.files import SCRIPT
from metalswarm.host.connection import connect
from metalswarm.parallel import in_parallel


def ask_hosts(ctx: Context, hosts: Collection[str], *arguments: str) -> dict[str, Candidate]:
    """Call the script on several hosts. Leave out those that are on hold or do not answer."""

    def ask(host: str) -> Candidate | None:
        spec = ctx.fleet.hosts[host]
        try:
            if spec.hold or spec.given_up or ctx.fencing.known(host):
                return None
            return SCRIPT.ask(connect(ctx, host), Candidate, *arguments)
        except HostError:
            return None

    return {host: candidate for host, candidate in in_parallel(ask, hosts).items() if candidate is not None}
