"""The refusal to remove the last node that can run a service."""

from collections.abc import Callable, Mapping
from dataclasses import replace

from metalswarm.cluster.quorum import Rule, waives
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import PlanRefused
from metalswarm.model.labels import HOST_LABEL
from metalswarm.model.service import Service
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.tasks.placement import only_here


def returns(ctx: Context, cluster: str, host: str) -> bool:
    """Return True if the settings still have the host in this cluster. Then it leaves only for a reinstallation."""
    wanted = ctx.fleet.hosts.get(host)
    return wanted is not None and wanted.cluster == cluster


Constraints = Callable[[], Mapping[str, tuple[str, ...]]]
"""Returns the constraints that this update gives services, by name. Called only if needed, because it reads files."""


def needed_services(
    ctx: Context, cluster: str, host: str, manager: DockerApi, node: str, wanted: Constraints = dict
) -> tuple[Service, ...]:
    """Return the services that can run on no other node, if the host leaves for good.

    :param node: ID of the host's node.
    """
    spec = ctx.fleet.clusters.get(cluster)
    if spec is None or returns(ctx, cluster, host):
        return ()
    # Other hosts that were removed from the settings leave too. Nodes that were joined by hand stay.
    candidates = [
        replace(other, availability="drain") if HOST_LABEL in other.labels and other.host not in spec.hosts else other
        for other in manager.nodes()
    ]
    pinned = only_here(manager.services(), candidates, node)
    edited = [one.with_constraints(wanted().get(one.name, one.constraints)) for one in pinned]
    return only_here(edited, candidates, node)


def refuse_needed(
    ctx: Context, cluster: str, host: str, manager: DockerApi, node: str, wanted: Constraints = dict
) -> None:
    """Refuse to remove a node that has :func:`needed_services`.

    :raises PlanRefused: with the services and their constraints.
    """
    spec = ctx.fleet.clusters.get(cluster)
    if spec is None or waives(spec.override, Rule.NEEDED):
        return
    if bound := needed_services(ctx, cluster, host, manager, node, wanted):
        needs = [f"{one.name} ({one.replicas} replicas; {', '.join(one.constraints) or 'any node'})" for one in bound]
        names = ", ".join(one.name for one in bound)
        raise PlanRefused(
            f"services of {cluster} can run on no other active node: {', '.join(needs)}",
            host=host,
            tried=["compared the constraints of all replicated services with the other nodes"],
            next_step=f"correct `placement` of {names} so that another host can run it; "
            f"or set `clusters.{spec.name}.override: [{Rule.NEEDED}]` in the stack file, which ends {names}",
        )


def refuse_needed_host(ctx: Context, cluster: str, host: str, wanted: Constraints = dict) -> None:
    """Call :func:`refuse_needed` before anything on the host is stopped.

    Skip the check if no manager answers or the node is not ready. The removal from the swarm handles these cases.
    """
    facts = ctx.fleet.facts(host)
    if returns(ctx, cluster, host) or (facts is not None and facts.given_up):
        return
    with ReachableManagers(ctx, cluster, host=host).open(None) as found:
        if found is None:
            return
        manager, view = found
        for node in view.incarnations_of(host):
            if node.ready:
                refuse_needed(ctx, cluster, host, manager, node.id, wanted)
