"""Deletion of a cluster that the settings no longer have: what it contains, and what the settings allow to delete."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from metalswarm.cluster.fleet_plan import FleetPlan, dissolved
from metalswarm.cluster.preview import names_in_short
from metalswarm.errors import PlanRefused
from metalswarm.settings.spec import ClusterSpec, Fleet


@dataclass(frozen=True)
class SwarmContents:
    """Services, volumes, secrets and configs of a swarm at one moment.

    :ivar seen: the moment, as text.
    :ivar names: names by kind, in the singular.
    :ivar deployed: names that belong to Docker stacks of the settings.
    """

    seen: str = ""
    names: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    deployed: tuple[str, ...] = ()

    def describe(self) -> str:
        """Describe the contents in one line, without the moment."""
        parts = [
            f"{len(found)} {kind}{'s' if len(found) > 1 else ''} ({names_in_short(sorted(found))})"
            for kind, found in self.names.items()
            if found
        ]
        return ", ".join(parts) or "no services, secrets or configs"

    def without(self, known: Collection[str]) -> SwarmContents:
        """Return the contents that neither a Docker stack of the settings nor `known` has.

        Volumes are left out: they stay on the hosts.
        """
        hidden = {*known, *self.deployed}
        names = {kind: tuple(name for name in found if name not in hidden) for kind, found in self.names.items()}
        return SwarmContents(self.seen, {kind: found for kind, found in names.items() if found and kind != "volume"})


def latest_contents(*observed: Mapping[str, SwarmContents]) -> dict[str, SwarmContents]:
    """Return the newest contents of each cluster."""
    return dict(sorted((entry for each in observed for entry in each.items()), key=lambda entry: entry[1].seen))


def describe_known(plan: FleetPlan, cluster: str, contents: SwarmContents | None, text: str = "") -> str:
    """Describe what the last updates have seen in a cluster, and when.

    :param plan: of the last update.
    :param cluster: its id.
    :param contents: None if no update has noted the names.
    :param text: description by an earlier version.
    """
    name, stacks = plan.fleet.clusters[cluster].name, sorted(plan.stacks.get(cluster, ()))
    if contents:
        known = f"{name} had {contents.describe()} on {contents.seen}"
    else:
        known = f"{name} had {text} at an earlier update" if text else f"no update has read the services of {name} yet"
    if not stacks:
        return known
    return (
        f"{known}; the configuration deploys the Docker {'stacks' if len(stacks) > 1 else 'stack'} {', '.join(stacks)}"
    )


def refuse_dissolving(
    old: FleetPlan, new: Fleet, observed: Mapping[str, SwarmContents], texts: Mapping[str, str]
) -> None:
    """Refuse to delete a cluster that `limits.dissolve` does not name.

    :param observed: contents of each cluster, as last seen.
    :param texts: their descriptions, also by earlier versions.
    :raises PlanRefused: with the contents and the setting that allows it.
    """
    refused = [cluster for cluster in dissolved(old.fleet, new) if cluster.name not in new.limits.dissolve]
    if not refused:
        return
    names = [cluster.name for cluster in refused]
    added = [cluster.name for id_, cluster in new.clusters.items() if id_ not in old.fleet.clusters]
    if len(names) == len(added) == 1:
        keep = f"if {added[0]} is its new name, set `clusters.{added[0]}.id: {refused[0].id}` in the stack file"
    else:
        keep = f"put {_settings(names)} back into the stack file, with the same pools as before"
    raise PlanRefused(
        "; ".join(f"the configuration no longer has cluster {name}, and it would be deleted" for name in names),
        seen="; ".join(describe_known(old, one.id, observed.get(one.id), texts.get(one.id, "")) for one in refused),
        next_step=f"{keep}. To delete {' and '.join(names)} instead, which erases all services, secrets and configs "
        f"there, {_allow(new, names)}",
    )


def refuse_unseen(cluster: ClusterSpec, new: Fleet) -> None:
    """Refuse to delete a cluster that can be neither read nor backed up, unless its managers are given up.

    :param cluster: as in the last update. None of its managers answers.
    :raises PlanRefused: with the settings that give them up.
    """
    kept = [name for name in cluster.managers if (facts := new.facts(name)) is None or not facts.given_up]
    if kept:
        lost = " and ".join(f"`hosts.{name}.lost: true`" for name in kept)
        raise PlanRefused(
            f"{cluster.name} is not deleted: it is unknown which services it has, and it cannot be backed up",
            seen=f"none of its Swarm managers is reachable and knows a leader: {', '.join(cluster.managers)}",
            next_step=f"put `clusters.{cluster.name}` back into the stack file, with the same pools as before, and run "
            f"`pulumi up --refresh`, which starts its hosts. To give up its data instead, set {lost} in the inventory",
        )


def refuse_unnamed(
    cluster: ClusterSpec, new: Fleet, before: SwarmContents | None, text: str, living: SwarmContents
) -> None:
    """Refuse to delete a cluster with contents that no preview has named.

    :param before: its contents as last seen, which the preview has named; None if no names are known.
    :param text: their description, also by an earlier version.
    :param living: what the swarm has now.
    :raises PlanRefused: with the unnamed contents and the setting that allows their deletion.
    """
    name = cluster.name
    known = {each for found in before.names.values() for each in found} if before else {*re.findall(r"[\w.-]+", text)}
    allowed = {entry.partition("/")[2] for entry in new.limits.dissolve if entry.startswith(f"{name}/")}
    more = living.without(known | allowed)
    if not more.names:
        return
    unnamed = sorted({each for found in more.names.values() for each in found})
    when = f"since {before.seen}" if before else "since the last update"
    raise PlanRefused(
        f"{name} is not deleted: it has got {more.describe()} {when}, which no preview has named",
        seen=f"{name} has {living.describe()} on {living.seen}",
        next_step=f"put {_settings([name])} back into the stack file, with the same pools as before. To delete {name} "
        f"all the same, which erases {names_in_short(unnamed)} too, "
        f"{_allow(new, [f'{name}/{each}' for each in unnamed])}",
    )


def _settings(clusters: Collection[str]) -> str:
    return " and ".join(f"`clusters.{name}`" for name in clusters)


def _allow(fleet: Fleet, more: Collection[str]) -> str:
    """Write the edit that adds entries to `limits.dissolve`."""
    return f"set `limits.dissolve: [{', '.join((*fleet.limits.dissolve, *more))}]` in the stack file"
