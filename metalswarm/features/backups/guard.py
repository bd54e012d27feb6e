"""The guards that keep an update from losing backups with the host that has them. Each raises PlanRefused."""

from collections.abc import Collection

from metalswarm.cluster.rollout_state.plan import keepers_in_turn
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.backups.history import History, histories
from metalswarm.features.backups.peers import Erasures, connect_briefly, known_hosts
from metalswarm.features.backups.roles import is_in_service
from metalswarm.parallel import in_parallel
from metalswarm.settings.access import Access
from metalswarm.settings.spec import Fleet
from metalswarm.volumes.stock.copies import off_limits


def guard_update(ctx: Context, old: Fleet, erased: Collection[str]) -> None:
    """Save the backups of the hosts that will be erased, while all keepers still run with the old configuration."""
    # Each of these hands over when its turn has come, and the other one has a repository.
    ctx.shared(Erasures).pending.update({*erased} - keepers_in_turn(ctx.fleet, erased).keys())
    continued = {history.cluster.id for history in histories(ctx, ctx.fleet)}
    for history in histories(ctx, old):
        if history.cluster.id in continued:
            _guard_cluster(ctx, history, erased)


def _guard_cluster(ctx: Context, history: History, erased: Collection[str]) -> None:
    keepers = history.role.settings.keepers
    leaving = [keeper for keeper in keepers if not is_in_service(ctx.fleet, keeper)]
    hosts = known_hosts(ctx, sorted({*erased, *leaving}))

    def guard(host: str) -> None:
        try:
            ssh = connect_briefly(ctx, hosts[host])
            has_repository = history.is_on(ssh)
        except HostError as error:
            if host in keepers:
                history.check_dispensable(host, error.brief)
                ctx.shared(Erasures).dispensable.add(host)
            return
        if has_repository and host in erased:  # a host that only leaves hands over later, also to new keepers
            history.hand_over(ssh)

    in_parallel(guard, hosts)


def guard_host(ctx: Context, access: Access, stays_in: str = "") -> None:
    """Save the backups of a host that leaves or is erased now. The other guards judge a silent one.

    :param stays_in: id of a cluster whose backups the host goes on with.
    """
    for history in histories(ctx, ctx.fleet):
        if history.cluster.id != stays_in and (ssh := history.holder(access)):
            history.hand_over(ssh)


def guard_silent_keeper(ctx: Context, host: str, cluster: str, silence: str) -> None:
    """Judge a leaving keeper that has fallen silent since :func:`guard_update`, perhaps between two updates."""
    if is_in_service(ctx.fleet, host) or off_limits(ctx, host) or host in ctx.shared(Erasures).dispensable:
        return
    for history in histories(ctx, ctx.fleet):
        if history.cluster.id == cluster:
            history.check_dispensable(host, silence)
