"""The step before the release of a Docker stack whose services use Consul."""

from metalswarm.consul.stack_tokens import await_authority, grant_access
from metalswarm.context import Context
from metalswarm.deployment.manager import await_swarm
from metalswarm.locks import timeout
from metalswarm.swarm.managers import any_manager
from metalswarm.swarm.supervision.arrivals import arriving_hosts
from metalswarm.wait import Pending


class _ReadyConsuls(set[str]):
    """The clusters whose Consul has its new servers and its new CA in this update."""


def prepare_consul(ctx: Context, cluster: str, *, stack: str) -> None:
    """Create the token of a stack, when Consul has the servers and the CA that its services get."""
    if cluster not in (ready := ctx.shared(_ReadyConsuls)):
        _await_servers(ctx, cluster)
        await_authority(ctx, cluster, stack)
        ready.add(cluster)
    grant_access(ctx, cluster, stack=stack)


def _await_servers(ctx: Context, cluster: str) -> None:
    managers, servers = any_manager(ctx, cluster), ctx.fleet.clusters[cluster].consul_servers

    def probe() -> bool | Pending:
        with managers() as api:
            missing = [host for host in arriving_hosts(ctx, cluster, api) if host in servers]
        return Pending.awaiting(f"{', '.join(missing)} (a new Consul server)") if missing else True

    await_swarm(ctx, "the new Consul servers have joined", probe, timeout(ctx, cluster))
