"""The census of the copies of all volumes, taken from the hosts themselves."""

from collections.abc import Collection

from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError
from metalswarm.parallel import in_parallel
from metalswarm.volumes.stock.census_spec import UNREACHABLE, Census, Copy, Stock, Usage
from metalswarm.volumes.stock.copies import Volume, off_limits, other_owner, read_stock


def take_census(ctx: Context, hosts: Collection[str], *, newcomers: Collection[str] = ()) -> Census:
    """Ask hosts for their volumes. Those on hold or lost are not contacted. Volumes of another stack are left out.

    :param newcomers: hosts that have yet to join, and may still be off. Their volumes count as unknown all the same.
    """

    def ask(host: str) -> Stock | str:
        try:
            return off_limits(ctx, host) or _own_stock(ctx, host, is_newcomer=host in newcomers)
        except HostError as error:
            if host in newcomers and error.fault in SILENT:
                ctx.run.progress(f"{host}: has yet to join, and does not answer so far")
            else:
                ctx.run.progress(f"{host}: cannot list its volumes ({error.brief})")
            return UNREACHABLE

    answers = in_parallel(ask, sorted({*hosts}))
    return Census(
        {host: one for host, one in answers.items() if isinstance(one, Stock)},
        {host: one for host, one in answers.items() if isinstance(one, str)},
    )


def _own_stock(ctx: Context, host: str, *, is_newcomer: bool) -> Stock:
    access = ctx.access(host)
    stock = read_stock(ctx, access)
    is_member = stock.in_swarm and not is_newcomer
    return stock if is_member or not other_owner(ctx, access, stock) else Stock(running=stock.running)


def measure_copies(ctx: Context, copies: Collection[Copy]) -> dict[Copy, Usage]:
    """Read size and last write, which takes as long as `du`. A copy that cannot be measured is left out."""

    def measure(copy: Copy) -> Usage | None:
        try:
            return None if off_limits(ctx, copy.host) else Volume(ctx, copy.host, copy.volume).measure(copy.directory)
        except HostError as error:
            ctx.run.progress(f"{copy.host}: cannot measure volume {copy.volume} ({error.brief})")
            return None

    return {copy: usage for copy, usage in in_parallel(measure, copies).items() if usage}
