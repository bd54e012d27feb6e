"""Lines of a preview about the Docker stacks of all clusters."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from metalswarm.actions import Action, Step, Verb
from metalswarm.cluster.fleet_plan import FleetPlan, is_same_plan
from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.syntax.names import PORTAINER_AGENTS
from metalswarm.rollout.unfinished import Built
from metalswarm.settings.spec import Fleet


def with_registered(
    old: FleetPlan, new: FleetPlan, stacks: Mapping[str, StacksUpdate]
) -> Iterator[tuple[str, StacksUpdate]]:
    """Yield the update of each cluster's Docker stacks, with the services from `pulumi_docker` that it ends."""
    for name in new.fleet.clusters:
        update = stacks.get(name, StacksUpdate({}, {}))
        if not (update.last if name in stacks else name in old.stacks or is_same_plan(old, new)):
            update = replace(update, registered=tuple(old.registered.get(name, ())))
        yield name, update


def describe_losses(
    old: FleetPlan, new: FleetPlan, updates: Mapping[str, StacksUpdate], built: Built
) -> Iterator[Step]:
    """Describe stacks and services that are removed or interrupted."""
    yield from _without_stacks(old, new, built)
    yield from describe_each(new.fleet, updates, StacksUpdate.losses)
    yield from _taken_back(old, new, updates)


_RESOURCES = {"DockerStacks": "the deployment of Docker stacks"}

# Inputs that other lines describe: of the stacks, the rotation numbers, and the members.
_TOLD = ("identity", "parent_id", "rejoin", "rotation", "services", "stacks", "workers")


def describe_clusters(new: FleetPlan, updates: Mapping[tuple[str, str], Collection[str]]) -> Iterator[Step]:
    """Describe updates of resources that belong to no host, as far as no other line does.

    :param updates: changed inputs and drifted outputs, by cluster and type.
    """
    for (cluster, resource), keys in sorted(updates.items()):
        name = new.fleet.clusters[cluster].name if cluster in new.fleet.clusters else cluster
        if resource == "PortainerEnvironment":
            text = f"{name}: Portainer's environment is checked; its agents restart if they miss a node or its role"
            yield Step(text, may=[Action(Verb.UPDATE_SERVICE, cluster, PORTAINER_AGENTS)])
            continue
        if "seed_number" in keys:
            yield Step(
                f"{name}: seed {new.fleet.seed_number} replaces all certificates and tokens; old ones stop working"
            )
            continue
        told = (*_TOLD, "begun") if resource == "DockerStacks" else _TOLD
        if left := [key for key in keys if key not in told]:
            what = (
                "is repeated, because the last update did not finish"
                if left == ["begun"]
                else (f"is updated in place ({', '.join(left)})")
            )
            yield Step(f"{name}: {_RESOURCES.get(resource, resource)} {what}")
        if resource == "DockerStacks" and "rejoin" in keys:
            text = f"{name}: if the only manager is reinstalled, all services stop, and the stacks are deployed again"
            yield Step(text, may=[Action(verb, cluster, "*") for verb in (Verb.CREATE_SERVICE, Verb.OUTAGE)])
        if resource == "Rebalance":
            text = f"{name}: tasks of replicated services may move to new workers (rebalance)"
            yield Step(text, may=[Action(Verb.REBALANCE, cluster, "*")])


def describe_each(
    fleet: Fleet, updates: Mapping[str, StacksUpdate], describe: Callable[[StacksUpdate], Iterable[Step]]
) -> Iterator[Step]:
    """Yield one kind of lines for the Docker stacks of each cluster, with that cluster as their subject."""
    for name, cluster in fleet.clusters.items():
        yield from (line.about([name], f"{cluster.name}: {line}") for line in describe(updates[name]))


def _without_stacks(old: FleetPlan, new: FleetPlan, built: Built) -> Iterator[Step]:
    """Name the Docker stacks of clusters that keep none. Their resource goes, so it notes no plan."""
    for name, cluster in new.fleet.clusters.items():
        stored = built.stacks.get(name, ())
        gone = sorted({*old.stacks.get(name, ()), *stored})
        if gone and name not in new.stacks:
            what = "stacks {} are removed with their" if len(gone) > 1 else "stack {} is removed with its"
            shown = what.format(names_in_short(gone))
            removed = [Action(Verb.REMOVE_SERVICE, name, f"{stack}_*") for stack in gone]
            line = Step(f"{cluster.name}: {shown} services; the hosts keep the volumes", removed)
            # An update that did not finish may have deployed or removed the others.
            certain = old.stacks.get(name, {}).keys() & (gone if built.stored is None else stored)
            yield line.doubting([one for one, stack in zip(removed, gone, strict=True) if stack not in certain])


def _taken_back(old: FleetPlan, new: FleetPlan, updates: Mapping[str, StacksUpdate]) -> Iterator[Step]:
    """Name the Docker stacks that a failed update may have added, and that the settings no longer have.

    `StacksUpdate.repetitions` describes those whose release is known to have begun.
    """
    for name, cluster in new.fleet.clusters.items():
        tried, update = old.stacks.get(name, {}), updates[name]
        unrecorded = set(tried).difference(update.last, update.now, update.unfinished)
        for stack in sorted(unrecorded) if update.now else ():
            removed = Action(Verb.REMOVE_SERVICE, name, f"{stack}_*")
            yield Step(f"{cluster.name}: stack {stack} of the unfinished last update is removed", may=[removed])
