"""The wait of a Consul server or ring member for new ones, without which it cannot leave."""

from metalswarm.cluster.quorum import Rule, waives
from metalswarm.cluster.rollout_state.slots import FailedHosts
from metalswarm.consul.api import ConsulApi
from metalswarm.consul.connect import dialable_servers, member_api, reachable_hosts
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.locks import timeout
from metalswarm.stackengine import ring
from metalswarm.wait import LOOK_SECONDS, Pending, wait_until


def await_new_servers(ctx: Context, cluster: str, host: str) -> None:
    """Wait until the wanted Consul servers and ring members have joined, if the host is one of the present ones.

    This only orders the hosts. The removal has the guards, and reports a Consul that does not answer.

    :raises ClusterError: one of them has failed, or has not joined in time.
    """
    spec = MemberSpec.asking(ctx.fleet, cluster)
    servers, admins = dialable_servers(ctx, spec), ring.wanted_admins(ctx, cluster)
    waived = waives(ctx.fleet.clusters[cluster].override, Rule.QUORUM)
    failures = FailedHosts(f"the new group of Consul servers and ring members of {cluster}", ctx.slots, ctx.run.clock)
    missing: set[str] = set()

    def read_missing(api: ConsulApi) -> set[str]:
        voters = {one["Name"]: one["SerfStatus"] for one in api.autopilot().get("Servers") or [] if one["Voter"]}
        members = ring.RingRecord(api, cluster).read() if admins else frozenset()
        # A dead server is removed without its successor.
        found = set(servers) - voters.keys() if voters.get(host) == "alive" and not waived else set()
        return found | (set(admins) - members if host in members else set())

    def probe() -> bool | Pending:
        nonlocal missing
        silent = []
        for name in reachable_hosts(ctx, dict.fromkeys([*servers, host])):
            look = ctx.run.deadline(LOOK_SECONDS).look(LOOK_SECONDS)
            try:
                with member_api(ctx, spec, name, deadline=look, explained=False) as api:
                    # Hosts that are being reinstalled have their slots already.
                    missing = read_missing(api) - set(ctx.slots.reinstalling)
                break
            except (HostError, ClusterError) as error:
                silent.append(f"{name}: {error.brief}")
        failures.among(missing)
        return Pending("; ".join([f"{', '.join(sorted(missing))} must join first", *silent])) if missing else True

    wait_until(
        f"the new Consul servers and ring members of {cluster} have joined",
        probe,
        # They may be the last hosts of a rollout.
        deadline=ctx.run.deadline(timeout(ctx, cluster) * len(ctx.fleet.hosts)),
        next_step="run `pulumi up --refresh`, which lets missing members join",
        interval=2,
        host=host,
    )
