"""The other hosts of the backups, while an update changes them all at once."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from metalswarm.context import Context
from metalswarm.settings.access import Access
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.stock.copies import off_limits

_CONNECT_SECONDS = 8.0


@dataclass
class Erasures:
    """The reinstalls and removals of one run.

    :ivar pending: hosts whose repository does not count, until they have a new one.
    :ivar cleared: hosts that accept no more backups, and have handed theirs over.
    :ivar dispensable: silent keepers whose repository may be lost.
    """

    pending: set[str] = field(default_factory=set)
    cleared: set[str] = field(default_factory=set)
    dispensable: set[str] = field(default_factory=set)


def known_hosts(ctx: Context, names: Iterable[str]) -> dict[str, Access]:
    """Return those hosts that may be contacted, and whose key is known. The others have never been set up."""
    hosts = {}
    for name in names:
        if not off_limits(ctx, name) and (key := ctx.access(name).host_key or ctx.saved_host_key(name)):
            hosts[name] = replace(ctx.access(name), host_key=key)
    return hosts


def lasting_hosts(ctx: Context, names: Iterable[str]) -> dict[str, Access]:
    """Like :func:`known_hosts`, without those that are about to be erased."""
    return known_hosts(ctx, (name for name in names if name not in ctx.shared(Erasures).pending))


def connect_briefly(ctx: Context, access: Access) -> Ssh:
    return ctx.ssh.connect(access, deadline=ctx.run.deadline(_CONNECT_SECONDS).look(_CONNECT_SECONDS), auth_grace=0)
