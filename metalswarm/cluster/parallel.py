"""Number of operations that the engine runs at the same time, and other variables of Pulumi that a fleet may need."""

from collections import Counter
from collections.abc import Mapping

from metalswarm.errors import PlanRefused
from metalswarm.settings.spec import ClusterSpec, Fleet

_BARRIERS = 3
_MANY_HOSTS = 100
_USUAL = 64


def needed_operations(fleet: Fleet) -> int:
    """Return the number of operations with which all hosts can begin at the same time.

    Managers wait for one another, and barriers wait for managers, so all of them may run at the same time. All hosts of
    a pool may also wait for a rollout slot. A host that is
    reinstalled keeps its slot over many operations, which need room beside the waiting ones. Services may wait for
    workers.
    """
    rings = sum(
        len(_voters(cluster)) + (_BARRIERS if cluster.manager.driver.on_hosts else _BARRIERS - 1)
        for cluster in fleet.clusters.values()
    )
    pools = Counter(host.pool for host in fleet.hosts.values() if host.generation)
    limits = {host.pool: host.max_unavailable for host in fleet.hosts.values()}
    in_batches = sum(max(0, hosts - limits[pool]) for pool, hosts in pools.items())
    # The hosts of all pools wait for the first one. Voters are counted above.
    voters = {name for cluster in fleet.clusters.values() for name in _voters(cluster)}
    waiting = max(in_batches, sum(bool(one.generation) and one.name not in voters for one in fleet.hosts.values()) - 1)
    stacks = sum(cluster.has_stacks for cluster in fleet.clusters.values())
    return rings + 1 + waiting + stacks


def hosts_at_once(fleet: Fleet, parallel: int) -> int:
    """Return how many hosts may begin together if the engine runs fewer operations than all of them need.

    Each has one operation at a time. One more is left for services, which wait for workers.
    """
    services = any(cluster.has_stacks for cluster in fleet.clusters.values())
    return max(1, parallel - services - len(boot_hosts(fleet)))


def order_of_hosts(fleet: Fleet) -> list[str]:
    """Return the hosts in an order in which none waits for a later one, except managers of the same cluster.

    A program can let a cluster wait for an earlier one. The hosts that install others come before all of them, and are
    left out.
    """
    of_clusters = [name for cluster in fleet.clusters.values() for name in (*_voters(cluster), *cluster.hosts)]
    first = boot_hosts(fleet)
    return [name for name in dict.fromkeys([*of_clusters, *fleet.hosts]) if name in fleet.hosts and name not in first]


def boot_hosts(fleet: Fleet) -> frozenset[str]:
    """Return the hosts of this stack that install others."""
    return frozenset(boot.place for boot in fleet.boot if boot.place in fleet.hosts)


def advice(fleet: Fleet, env: Mapping[str, str], parallel: int | None = None, envrc: str = "") -> list[str]:
    """List the variables of Pulumi that this fleet needs.

    :param env: the program's environment, from which the engine takes PULUMI_CONTINUE_ON_ERROR.
    :param parallel: operations that the engine runs at the same time; None takes PULUMI_PARALLEL, if it is set.
    :param envrc: text of the project's file `.envrc`.
    :raises PlanRefused: there are too few for this fleet.
    """

    def setting(variable: str, value: object) -> str:
        return "`. ./.envrc`" if variable in envrc else f"`export {variable}={value}`"

    lines = []
    given = env.get("PULUMI_PARALLEL", "")
    parallel = parallel or (int(given) if given.isdigit() else 0)
    if parallel and parallel < needed_operations(fleet):
        at_once, best = hosts_at_once(fleet, parallel), max(_USUAL, len(fleet.hosts))
        for cluster in fleet.clusters.values():
            if len(_voters(cluster)) > at_once:
                raise PlanRefused(
                    f"Pulumi runs only {parallel} operations at a time here: {', '.join(_voters(cluster))} of "
                    f"{cluster.name} would wait for one another forever",
                    next_step=f"type {setting('PULUMI_PARALLEL', best)} in this shell",
                )
        if len(fleet.hosts) > at_once:
            lines.append(
                f"Pulumi runs only {parallel} operations at a time here, so {at_once} of {len(fleet.hosts)} hosts are "
                f"changed together, and the others wait. Type {setting('PULUMI_PARALLEL', best)}."
            )
    if len(fleet.hosts) > 1 and env.get("PULUMI_CONTINUE_ON_ERROR", "").lower() not in ("1", "true"):
        lines.append(
            "PULUMI_CONTINUE_ON_ERROR is not set, so one failing host stops the update of all others. "
            f"Type {setting('PULUMI_CONTINUE_ON_ERROR', 'true')}."
        )
    if len(fleet.hosts) >= _MANY_HOSTS and "PULUMI_SKIP_CHECKPOINTS" not in env:
        lines.append(
            "PULUMI_SKIP_CHECKPOINTS is not set, so a file or object backend writes the state of all hosts after each "
            f"step. Type {setting('PULUMI_SKIP_CHECKPOINTS', 'true')}. A state in a bucket then needs `folder`."
        )
    return lines


def _voters(cluster: ClusterSpec) -> tuple[str, ...]:
    """Return the hosts of a cluster that wait for one another."""
    return tuple(dict.fromkeys([*cluster.consul_servers, *cluster.managers, *cluster.container_managers]))
