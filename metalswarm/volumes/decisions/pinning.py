"""Advice for services whose placement allows only a host that has died. No I/O."""

from collections.abc import Collection, Iterable
from dataclasses import replace

from metalswarm.compose.services.volumes import Consumer
from metalswarm.settings.spec import ClusterSpec
from metalswarm.volumes.spec import Host


def placement_edit(cluster: ClusterSpec, consumers: Iterable[Consumer], hosts: Collection[Host]) -> str:
    """Return the advice to remove each constraint that no remaining host meets; empty if there is none."""
    remaining = [host for host in hosts if host.keeps]
    edits = [
        f"remove the constraint `{constraint}` of {_as_written(cluster, consumer.name)}"
        for consumer in consumers
        for constraint in consumer.constraints
        if not any(host.fits([replace(consumer, constraints=(constraint,))]) for host in remaining)
    ]
    return " and ".join(dict.fromkeys(edits))


def _as_written(cluster: ClusterSpec, service: str) -> str:
    stack = max((name for name in cluster.stacks if service.startswith(f"{name}_")), key=len, default=None)
    if stack is None:
        return f"the service {service}"
    return f"the service `{service.removeprefix(f'{stack}_')}` in {cluster.stacks[stack].files[0]}"
