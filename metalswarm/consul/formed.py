"""Wait for a Consul cluster with all wanted servers."""

from metalswarm.advice import continue_or_read_log
from metalswarm.cluster.rollout_state.slots import FailedHosts
from metalswarm.consul import spec as paths
from metalswarm.consul.api import ConsulRefused, ConsulSilent
from metalswarm.consul.connect import dialable_servers, find_leader, member_api
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import keep_quorum, read_voters
from metalswarm.consul.stopped import start_stopped_on
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.locks import timeout
from metalswarm.wait import LOOK_SECONDS, Pending, wait_until


def wait_formed(ctx: Context, cluster: str) -> tuple[str, ...]:
    """Wait until the wanted servers are healthy voters under one leader. Return all voters, sorted.

    Servers on hold are not waited for, but they may vote. So may servers that become clients, which happens only
    after this wait.

    :raises ClusterError: not in time, or a missing server has failed.
    """
    servers = ctx.fleet.clusters[cluster].consul_servers
    spec = MemberSpec.asking(ctx.fleet, cluster)
    wanted, members = frozenset(dialable_servers(ctx, spec)), frozenset(ctx.fleet.clusters[cluster].hosts)
    # The wait begins before the servers are installed.
    deadline = ctx.run.deadline(timeout(ctx, cluster))
    failures = FailedHosts(f"the Consul cluster {cluster}", ctx.slots, ctx.run.clock)

    def probe() -> tuple[str, ...] | Pending:
        try:
            leader = find_leader(ctx, spec, deadline=deadline)
        except HostError:  # a disabled login also forbids forwarding
            failures.among(wanted)
            raise
        if isinstance(leader, Pending):
            failures.among(wanted)
            return leader
        with member_api(ctx, spec, leader, deadline=deadline.look(LOOK_SECONDS)) as api:
            voters = read_voters(api, ctx.run)
            start_stopped_on(ctx, voters.ill & wanted)
            missing, foreign = sorted(wanted - voters.healthy), sorted(voters.all - members)
            if missing:
                failures.among(missing)
                return Pending(f"not yet healthy voters: {', '.join(missing)}")
            if foreign:
                return Pending(f"removed servers that still vote: {', '.join(foreign)}")
            keep_quorum(api, len(servers))
        return tuple(sorted(voters.all))

    return wait_until(
        f"the Consul cluster {cluster} is formed",
        probe,
        deadline=deadline,
        tried=[f"autopilot health of {', '.join(sorted(wanted))}"],
        next_step=continue_or_read_log(paths.UNIT, *sorted(wanted)),
        passing=(ConsulSilent, ConsulRefused, HostError),
    )
