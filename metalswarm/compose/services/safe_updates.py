"""The key `safe_updates`: update settings with which a service's old version serves until the new one works."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.services.volumes import Consumer, consumers_in, exclusive_mounts, mounts_in
from metalswarm.compose.syntax.objects import object_name, used_networks

__all__ = ["UNGUARDED", "is_meant_to_end", "warn_of_unguarded", "with_safe_updates"]

UNGUARDED = "a version that crashes can take down all tasks"
"""Words that mark the warning about a cluster without the key."""

# A task that crashes in this time stops the update before it reaches the next task. See also `late_defaults.py`.
_DELAY = "10s"

_Settings = Mapping[str, Any]


def with_safe_updates(stack: str, normal: _Settings) -> dict[str, Any]:
    """Fill in the update settings that the services leave out. Swarm restarts no task for these.

    :param normal: result of `docker stack config`.
    """
    services = dict(normal.get("services") or {})
    for name, consumer in zip(list(services), consumers_in(stack, normal), strict=True):
        service = services[name]
        if is_meant_to_end(service):
            continue
        deploy = dict(service.get("deploy") or {})
        defaults = {"delay": _DELAY}
        if not _has_exclusive_data(stack, normal, service, consumer):
            defaults["failure_action"] = "rollback"
            if _can_run_twice(stack, normal, service):
                defaults["order"] = "start-first"
        update = deploy["update_config"] = {**defaults, **(deploy.get("update_config") or {})}
        if defaults.get("order") == update.get("order") == "start-first":
            deploy["rollback_config"] = {"order": "start-first", **(deploy.get("rollback_config") or {})}
        services[name] = {**service, "deploy": deploy}
    return {**normal, "services": services}


def warn_of_unguarded(cluster: str, stack: str, normal: _Settings) -> Iterator[str]:
    """Yield a warning if Swarm's defaults would replace several tasks of a service before the first has failed."""
    unguarded = [name for name, service in (normal.get("services") or {}).items() if _is_unguarded(service)]
    if unguarded:
        yield (
            f"{stack}: warning: {UNGUARDED} of {names_in_short(unguarded)}. "
            f"Set `clusters.{cluster}.safe_updates: true` in the stack file, which restarts no service"
        )


def _is_unguarded(service: _Settings) -> bool:
    deploy = service.get("deploy") or {}
    update = deploy.get("update_config") or {}
    has_several_tasks = deploy.get("mode") == "global" or int(deploy.get("replicas", 1)) > 1
    is_guarded = update.get("delay") or update.get("failure_action")
    return has_several_tasks and not is_guarded and not is_meant_to_end(service)


def is_meant_to_end(service: _Settings) -> bool:
    """Jobs take no update settings. In other services, Swarm takes the end of a new task for a failed update."""
    deploy = service.get("deploy") or {}
    policy = deploy.get("restart_policy") or {}
    # The normal form writes a minute or more as `1m0s` or `24h0m0s`. Such a delay is a schedule.
    is_periodic = "m" in str(policy.get("delay", "")).removesuffix("ms")
    return str(deploy.get("mode")).endswith("-job") or policy.get("condition") == "none" or is_periodic


def _has_exclusive_data(stack: str, normal: _Settings, service: _Settings, consumer: Consumer) -> bool:
    """Two versions must not write such data at once, and an older one may be unable to read what a newer one wrote."""
    return bool(consumer.exclusive or exclusive_mounts(mounts_in(stack, normal, service)))


def _can_run_twice(stack: str, normal: _Settings, service: _Settings) -> bool:
    """Return True if a new task can start on the host of the old one."""
    placement = (service.get("deploy") or {}).get("placement") or {}
    has_host_port = any(port.get("mode") == "host" and port.get("published") for port in service.get("ports") or ())
    networks = {object_name(stack, "networks", name, normal) for name in used_networks(service)}
    return not (has_host_port or "host" in networks or placement.get("max_replicas_per_node"))
