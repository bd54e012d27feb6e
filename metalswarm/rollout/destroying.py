"""Summary of `pulumi destroy`: what is deleted, what cannot be undone first."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from metalswarm.cluster.dissolving import SwarmContents, describe_known
from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.cluster.preview import names_in_short, sentence
from metalswarm.rollout.summary import summarise_fleet
from metalswarm.settings.spec import Fleet, OnLeave

__all__ = ["describe_deletion", "summarise_destroy"]


def describe_deletion(contents: SwarmContents) -> str:
    """Describe which contents of a living swarm a destroy deletes, and which stay."""
    names = dict(contents.names)
    volumes = names.pop("volume", ())
    kept = f"; the hosts keep {SwarmContents(names={'volume': volumes}).describe()}" if volumes else ""
    return f"deletes {SwarmContents(names=names).describe()}{kept}"


def summarise_destroy(
    plan: FleetPlan,
    now: Fleet,
    on_destroy: Mapping[str, str],
    observed: Mapping[str, SwarmContents],
    texts: Mapping[str, str],
    *,
    begun: Collection[str] = (),
) -> Iterator[str]:
    """Describe the deletion of the whole stack.

    :param plan: of the last update.
    :param now: the present settings.
    :param on_destroy: what happens to the power of each host that the state still has.
    :param observed: contents of each cluster, as the last update has seen them.
    :param texts: their descriptions, also by earlier versions.
    :param begun: hosts of which a killed run has already deleted something.
    """
    last = plan.fleet
    gone = sorted(last.hosts.keys() - on_destroy.keys())
    left = {
        name: replace(host, on_leave=OnLeave.OFF if on_destroy[name] == OnLeave.OFF else OnLeave.KEEP)
        for name, host in last.hosts.items()
        if name in on_destroy
    }
    if gone:
        yield f"{sentence(gone, 'has left this stack already')}, in an earlier destroy"
    if unfinished := sorted(left.keys() & {*begun}):
        yield f"{sentence(unfinished, 'is partly deleted')} by a killed run; this one deletes the rest"
    clusters = {
        id_: replace(
            cluster,
            managers=tuple(name for name in cluster.managers if name in left),
            workers=tuple(name for name in cluster.workers if name in left),
        )
        for id_, cluster in last.clusters.items()
        if left.keys() & {*cluster.hosts}
    }
    contents = {id_: describe_known(plan, id_, observed.get(id_), texts.get(id_, "")) for id_ in clusters}
    old = FleetPlan.of(replace(last, clusters=clusters, hosts=left))
    new = FleetPlan.of(replace(now, clusters={}, hosts={}, unmanaged={**now.unmanaged, **now.hosts}, boot=()))
    yield from summarise_fleet(old, new, (), {}, contents=contents)
    if left:
        yield f"systems, volumes and images stay on the disks of {names_in_short(sorted(left))}"
