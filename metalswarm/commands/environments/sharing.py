"""Refusals and warnings for what a stack shares with the other stacks of its project. No I/O."""

from collections.abc import Iterable, Iterator, Sequence

from metalswarm.commands.environments.states import Environment
from metalswarm.errors import PlanRefused
from metalswarm.local.manual import manual
from metalswarm.settings.secrets.seeds import seed_name
from metalswarm.settings.spec import Fleet

KEEP_SEED = "metalswarm:keep-seed"
"""Configuration key with which a stack accepts a shared seed. Its value is the stack's name, so no copy inherits it."""


def needs_keys(fleet: Fleet) -> bool:
    """Return True if a host gets keys that are derived from the seed."""
    return any(host.purpose.has_docker for host in fleet.hosts.values())


def refuse_same_owner(stack: str, owner: str, others: Iterable[Environment]) -> None:
    """Refuse a new stack that would take the hosts, volumes and backups of another stack for its own.

    :raises PlanRefused: a renamed stack had this name first, or this stack is a copy of a renamed one.
    """
    if not (other := next((other for other in others if other.owner == owner), None)):
        return
    is_copy = owner.rpartition("/")[2] != stack
    raise PlanRefused(
        f"stack {other.name} already marks its hosts, volumes and backups as belonging to {owner}, so the new stack "
        f"{stack} would take them for its own; nothing was changed",
        next_step=f"remove `renamed` from Pulumi.{stack}.yaml"
        if is_copy
        else f"give the new stack another name, for example with `pulumi stack rename --stack {stack} {stack}-2`",
    )


def refuse_copied_seed(stack: str, seeds: Sequence[bytes], others: Sequence[Environment]) -> None:
    """Refuse the first keys of a stack if another stack has one of its seeds.

    :raises PlanRefused: naming that seed.
    """
    for number, seed in reversed(list(enumerate(seeds, 1))):
        if names := ", ".join(other.name for other in others if other.traces.has(seed)):
            raise PlanRefused(
                f"metalswarm:{seed_name(number)} of stack {stack} is also a seed of {names}, so the credentials of one "
                "stack would open the clusters and backups of the other; nothing was changed",
                next_step=f"run `metalswarm init --stack {stack} --new-seed`. If this stack needs that seed, because "
                f"it recovers from a lost state or restores backups, run {_keep(stack)} instead",
            )


def refuse_unread(stack: str, reasons: Sequence[str]) -> None:
    """Refuse a stack that could not be compared with all others.

    :raises PlanRefused: there is a reason.
    """
    if reasons:
        raise PlanRefused(
            f"it is unknown whether stack {stack} has the seed, the backups or the former name of another stack, "
            "because the other stacks cannot be read; nothing was changed",
            seen="; ".join(reasons),
            next_step=f"if no other stack has ever used its seed, its name or its URL for backups, run {_keep(stack)}. "
            "Otherwise get access to the other stacks, or repair their states",
        )


def _keep(stack: str) -> str:
    # A run adds --stack to its advice only if another stack is selected.
    return f"`pulumi config set {KEEP_SEED} {stack}`"


def exposed_stacks(own: Environment, seeds: Sequence[bytes], in_use: int, other: Environment) -> list[Environment]:
    """Return those of two stacks whose current seed the other one has too.

    A rotation protects only the stack that rotates, because it keeps its earlier seeds.

    :param seeds: those of `own`.
    :param in_use: its `seed_number`.
    """
    is_exposed = any(map(other.traces.has, seeds[in_use - 1 : in_use]))
    exposes = any(map(other.traces.uses, seeds))
    return [own] * is_exposed + [other] * exposes


def may_share_more(last: Fleet, new: Fleet) -> bool:
    """Return True if an update brings a new seed or a new URL for backups. Other stacks check their own updates."""
    return new.seed_number != last.seed_number or bool(_repositories(new).keys() - _repositories(last))


def repairs_hosts(last: Fleet, new: Fleet) -> bool:
    """Return True if an update may deal with a failed host. That cannot wait for a rotation, which needs all hosts."""
    hosts = (*last.hosts.values(), *new.hosts.values())
    kept = (name in new.hosts and new.hosts[name].generation <= host.generation for name, host in last.hosts.items())
    overrides = (cluster.override for cluster in new.clusters.values())
    gives_up_data = new.limits.restore or new.limits.abandon
    return any(host.hold or host.lost for host in hosts) or not all(kept) or any(overrides) or bool(gives_up_data)


def refuse_sharing(stack: str, reasons: Sequence[str]) -> None:
    """Refuse an update of a stack whose hosts or backups are open to another stack.

    :raises PlanRefused: there is a reason.
    """
    if reasons:
        raise PlanRefused(
            "\n".join((f"stack {stack} is not separate from the other stacks; nothing was changed", *reasons)),
            next_step=f"if it restores backups of another stack, or needs a repair first, run {_keep(stack)} instead",
        )


def describe_shared_seed(exposed: Environment, holder: Environment) -> str:
    """Describe a stack whose current seed another stack has."""
    if not exposed.owner:
        return (
            f"the new stack {exposed.name} has the same seed as {holder.name}, so the secrets of each would open the "
            f"other\n  next: run `metalswarm init --stack {exposed.name} --new-seed`"
        )
    what = (
        f"stack {holder.name} has the seed that stack {exposed.name} uses, so its secrets open the clusters and "
        f"backups of {exposed.name}"
    )
    return (
        f"{what}\n  next: rotate the seed of {exposed.name}, which restarts Docker on each of its hosts in turn: "
        f"{manual('security/rotate-secrets.md')}"
    )


def shared_repositories(own: Environment, other: Environment) -> Iterator[str]:
    """Describe each cluster of `own` that stores its volume backups at a URL of `other`.

    Keepers need no comparison: they are hosts in pools, and a host belongs to one stack.
    """
    theirs = _repositories(other.fleet)
    for url, cluster in _repositories(own.fleet).items():
        if url in theirs:
            yield (
                f"cluster {cluster} of stack {own.name} and cluster {theirs[url]} of stack {other.name} store their "
                f"volume backups at the same URL, so the hosts of each can delete the backups of the other: {url}\n"
                f"  next: in the stack that came later, set `backup.volumes.to` of the cluster to another URL, with "
                "a login that opens only that URL"
            )


def _repositories(fleet: Fleet | None) -> dict[str, str]:
    """Return the name of a cluster by the URL of its volume backups."""
    clusters = fleet.clusters.values() if fleet else ()
    return {
        cluster.backup.volumes.url.rstrip("/"): cluster.name
        for cluster in clusters
        if cluster.backup.volumes and cluster.backup.volumes.url
    }
