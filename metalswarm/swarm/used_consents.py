"""A copy of the used consents in a label of each swarm, which outlasts the loss of the stack's state."""

import json
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace

from metalswarm.cluster.consents import Used
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.machine.observe import is_off
from metalswarm.swarm.labels import Changes, Labels, change_labels
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.wait import LOOK_SECONDS

_LABEL = "metalswarm.used-consents"


def store_used_consents(ctx: Context, used: Used) -> None:
    """Store them in each swarm that answers. The others get them at the next update."""
    text = json.dumps({ctx.fleet.owner: used}, sort_keys=True) if used else None

    def changes(present: Labels) -> Changes:
        return {} if present.get(_LABEL) == text else {_LABEL: text}

    for cluster in ctx.fleet.clusters.values():
        with _manager(ctx, cluster.id, cluster.managers) as api:
            if api:
                change_labels(api, changes, ctx.run.deadline(LOOK_SECONDS))


def read_used_consents(ctx: Context) -> dict[str, int]:
    """Return the consents that this stack has used up, as far as a swarm answers."""
    used: dict[str, int] = {}
    for cluster in ctx.fleet.clusters.values():
        managers = (ctx.fleet.hosts[name] for name in cluster.managers)
        running = [
            host.name for host in managers if not (host.hold or host.lost or (host.bmc and is_off(ctx, host.bmc)))
        ]
        with _manager(ctx, cluster.id, running) as api:
            labels = api.swarm_labels() if api else {}
        for name, number in json.loads(labels.get(_LABEL, "{}")).get(ctx.fleet.owner, {}).items():
            used[name] = max(number, used.get(name, 0))
    return used


@contextmanager
def _manager(ctx: Context, cluster: str, hosts: Collection[str]) -> Iterator[DockerApi | None]:
    """Ask only these hosts, because each silent one takes seconds."""
    clusters = {cluster: replace(ctx.fleet.clusters[cluster], managers=tuple(hosts), workers=())}
    with ReachableManagers(replace(ctx, fleet=replace(ctx.fleet, clusters=clusters)), cluster).open(None) as found:
        yield found[0] if found else None
