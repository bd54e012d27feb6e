"""Members and fixed settings that a cluster has and the stack's settings do not want. No I/O."""

from collections.abc import Collection, Iterator, Sequence

from metalswarm.model.finding import REFRESH, UPDATE, Cure, Edit, Finding, Look, Run
from metalswarm.model.node import Node, Role
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.swarm.state import SwarmState


def fixed_settings(cluster: ClusterSpec, swarm: SwarmState | None) -> Iterator[Finding]:
    """Yield settings that the swarm does not have, and that nothing changes after its creation."""
    for key, (found, wanted) in (swarm.fixed(cluster.swarm) if swarm else {}).items():
        text = f"{cluster.name}: swarm.{key} is {', '.join(found)} since its creation, wanted {wanted}"
        cure = Cure(Edit(f"clusters.{cluster.name}.swarm.{key}", found[0])).with_update()
        yield Finding.fault("fixed-setting", f"cluster {cluster.name}", text, cure)


def unknown_nodes(
    fleet: Fleet, cluster: ClusterSpec, nodes: Sequence[Node], with_data: Collection[str] = ()
) -> Iterator[Finding]:
    """Yield nodes of hosts that are not in the cluster, then old entries of hosts that are.

    :param with_data: hosts that have a volume. Removing their node by hand would leave it behind.
    """
    wanted = cluster.hosts
    leader = next((name for name in wanted for node in nodes if node.leader and node.is_of(name)), "")
    unknown = [node for node in nodes if not any(node.is_of(name) for name in wanted)]
    for node in unknown:
        host = next((name for name in (*fleet.hosts, *fleet.unmanaged) if node.is_of(name)), node.name)
        cure = _removal(node, leader)
        if host in with_data:
            cure = Cure(
                t"run {UPDATE}, which takes care of the volumes on {host} before it leaves",
                remark=f". If that has no changes, add {host} to a pool of {cluster.name} for one update",
            )
        text = f"swarm {cluster.name}: {_shown(node)} {_wanted_of(fleet, host)}"
        yield Finding.fault("unknown-node", f"node {node.id}", text, cure)
    for node in nodes:
        if node not in unknown and not node.ready and sum(node.name == other.name for other in nodes) > 1:
            old = f"swarm {cluster.name}: {node.name} also has an old node entry ({node.id}, {node.state})"
            yield Finding.fault("old-node", f"node {node.id}", old, _removal(node, leader))


def unknown_members(fleet: Fleet, cluster: ClusterSpec, what: str, names: Collection[str]) -> Iterator[Finding]:
    """Yield members of Consul or the container manager that are not in the cluster.

    :param what: `Consul` or `controller`.
    """
    for name in sorted(set(names) - set(cluster.hosts)):
        pool = Edit("", None, words="add it to a pool in the stack file")
        cure = Cure("run ", REFRESH) if name in fleet.hosts else Cure(Look(f"switch {name} off"), ", or ", pool)
        text = f"{what} {cluster.name}: {name} {_wanted_of(fleet, name)}"
        yield Finding.fault("unknown-member", f"host {name}", text, cure)


def _removal(node: Node, leader: str) -> Cure:
    """Return the command that removes a node. Docker refuses to remove a manager before it is a worker."""
    if not leader:
        return Cure("run ", REFRESH)
    demote = f"docker node demote {node.id} && " if node.role is Role.MANAGER else ""
    moves = "" if node.down else ". Its tasks move to other nodes. To keep the node, add its host to a pool instead"
    return Cure("run ", Run.on_host(leader, f"{demote}docker node rm --force {node.id}"), remark=moves)


def _shown(node: Node) -> str:
    """Return the node's name. An engine that joined and never reported has none."""
    return (
        f"{node.name} (node {node.id}, {node.state})"
        if node.name
        else f"a node without a name ({node.id}, {node.state})"
    )


def _wanted_of(fleet: Fleet, name: str) -> str:
    host = fleet.hosts.get(name)
    if host is None:
        return "is in the inventory, but in no pool" if name in fleet.unmanaged else "is not in the configuration"
    assignment = f"swarm {host.cluster}" if host.cluster else host.purpose.value
    return f"belongs to pool {host.pool} in the configuration ({assignment})"
