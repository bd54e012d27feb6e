"""Defaults with which a service's old version serves until the new one works, and finishes its requests."""

from collections.abc import Mapping
from typing import Any

from metalswarm.compose.services.routes import is_routed
from metalswarm.compose.services.volumes import Consumer, consumers_in, exclusive_mounts, mounts_in
from metalswarm.compose.syntax.objects import object_name, used_networks
from metalswarm.compose.syntax.service import declared_service, health_check_of
lazy from metalswarm.compose.source import Source

# A task that crashes in this time stops the update before it reaches the next task.
_DELAY = "10s"
# Time for the proxies to learn of one replacement before the next begins. Swarm also waits after the last task.
_SHORT_DELAY = "2s"
# Without it, Swarm ignores the failure of a task after 5 s, whatever the delay is.
_MONITOR = "10s"
_GRACE = "30s"
_START_INTERVAL = "1s"
# The period ends with the first passed check, so it delays only the failure of a task that never gets healthy.
_START_PERIOD = "5m0s"
_START_PERIOD_WITH_DATA = "30m0s"

_Settings = Mapping[str, Any]


def with_defaults(source: Source, written: _Settings) -> dict[str, Any]:
    """Fill in all defaults of a Docker stack. They depend on each service's data, so add the images' volumes first.

    :param written: its document without defaults.
    """
    document = _with_start_periods(source.name, written) if source.read_as else written
    if source.safe_updates:
        document = with_safe_updates(source.name, document)
    services = {name: _with_request_defaults(service) for name, service in (document.get("services") or {}).items()}
    return {**document, "services": services}


def _with_start_periods(stack: str, normal: _Settings) -> _Settings:
    """Give slow starts their time. A failed health check only informs in Compose, but ends the task in Swarm."""
    services = dict(normal.get("services") or {})
    for name, consumer in zip(list(services), consumers_in(stack, normal), strict=True):
        if check := health_check_of(services[name]):
            period = _START_PERIOD_WITH_DATA if needs_long_start(services[name], consumer) else _START_PERIOD
            services[name] = {
                **services[name],
                "healthcheck": {**check, "start_period": check.get("start_period", period)},
            }
    return {**normal, "services": services}


def needs_long_start(service: _Settings, consumer: Consumer) -> bool:
    """Return True if it gets the time for a database's recovery. A service with shared volumes counts as stateless."""
    check = health_check_of(service)
    return bool(check and "start_period" not in check and (consumer.exclusive or consumer.other_data))


def with_safe_updates(stack: str, normal: _Settings) -> dict[str, Any]:
    """Fill in the update settings that the services leave out. Swarm restarts no task for these.

    :param normal: result of `docker stack config`.
    """
    services = dict(normal.get("services") or {})
    for name, consumer in zip(list(services), consumers_in(stack, normal), strict=True):
        service = services[name]
        # Jobs take no update settings. In other services, Swarm takes the end of a new task for a failed update.
        if declared_service(name, service).is_meant_to_end:
            continue
        deploy = dict(service.get("deploy") or {})
        defaults = {"delay": _delay(service), "monitor": _MONITOR}
        if not _has_exclusive_data(stack, normal, service, consumer):
            defaults["failure_action"] = "rollback"
            if _can_run_twice(stack, normal, service):
                defaults["order"] = "start-first"
        update = deploy["update_config"] = {**defaults, **(deploy.get("update_config") or {})}
        if defaults.get("order") == update.get("order") == "start-first":
            deploy["rollback_config"] = {"order": "start-first", **(deploy.get("rollback_config") or {})}
        services[name] = {**service, "deploy": deploy}
    return {**normal, "services": services}


def _delay(service: _Settings) -> str:
    deploy = service.get("deploy") or {}
    has_one_task = deploy.get("mode") != "global" and int(deploy.get("replicas", 1)) == 1
    return _SHORT_DELAY if has_one_task or (is_routed(service) and health_check_of(service).get("test")) else _DELAY


def _with_request_defaults(service: _Settings) -> _Settings:
    """Fill in the settings with which a new task gets requests soon, and an old one finishes its requests."""
    if (declared := declared_service("", service)).is_meant_to_end:
        return service
    if is_routed(service):
        service = {"stop_grace_period": _GRACE, **service}
    check = health_check_of(service)
    # Not for a database, whose check may pass for a moment while its image still creates the data.
    if check.get("start_period", "0s") != "0s" and (is_routed(service) or declared.starts_first):
        service = {**service, "healthcheck": {"start_interval": _START_INTERVAL, **check}}
    return service


def _has_exclusive_data(stack: str, normal: _Settings, service: _Settings, consumer: Consumer) -> bool:
    """Two versions must not write such data at once, and an older one may be unable to read what a newer one wrote."""
    return bool(consumer.exclusive or exclusive_mounts(mounts_in(stack, normal, service)))


def _can_run_twice(stack: str, normal: _Settings, service: _Settings) -> bool:
    """Return True if a new task can start on the host of the old one."""
    placement = (service.get("deploy") or {}).get("placement") or {}
    has_host_port = any(port.get("mode") == "host" and port.get("published") for port in service.get("ports") or ())
    networks = {object_name(stack, "networks", name, normal) for name in used_networks(service)}
    return not (has_host_port or "host" in networks or placement.get("max_replicas_per_node"))
