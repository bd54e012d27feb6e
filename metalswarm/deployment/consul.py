"""The step before the release of a Docker stack whose services use Consul."""

from __future__ import annotations

from metalswarm.consul.stack_tokens import grant_access
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS
from metalswarm.locks import timeout
from metalswarm.swarm.supervision.arrivals import arriving_hosts
from metalswarm.swarm.supervision.services import any_manager
from metalswarm.wait import Pending, wait_until


def prepare_consul(ctx: Context, cluster: str, *, stack: str) -> None:
    """Wait for the Consul servers that this update adds, whose addresses the services get. Then create their token."""
    managers, servers = any_manager(ctx, cluster), ctx.fleet.clusters[cluster].consul_servers

    def probe() -> bool | Pending:
        with managers() as api:
            missing = [host for host in arriving_hosts(ctx, cluster, api) if host in servers]
        return Pending.awaiting(f"{', '.join(missing)} (a new Consul server)") if missing else True

    wait_until(
        "the new Consul servers have joined",
        probe,
        deadline=ctx.run.deadline(timeout(ctx, cluster)),
        next_step="run `pulumi up` again, which continues",
        passing=PASSING_ERRORS,
    )
    grant_access(ctx, cluster, stack=stack)
