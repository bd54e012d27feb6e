"""The label with which a service keeps a number of healthy replicas: its rules, and the steps that keep it."""

from collections.abc import Iterator, Mapping
from typing import Any

from metalswarm.actions import Step
from metalswarm.compose.remarks import stack_warning
from metalswarm.compose.services.volumes import UPDATE_KEYS, exclusive_mounts, mounts_in
from metalswarm.compose.syntax.service import declared_services, health_check_of
from metalswarm.model.finding import Finding
from metalswarm.model.labels import MIN_REPLICAS
from metalswarm.model.volume import Mount
lazy from metalswarm.compose.checked import CheckedService

_PATH = ("deploy", "labels", MIN_REPLICAS)


def minimums_in(stack: str, document: Mapping[str, Any]) -> dict[str, int]:
    """Return the minimum of each service that has one, by its name in Docker."""
    return {service.name: service.minimum for service in declared_services(stack, document) if service.minimum}


def healthy_replicas(count: int) -> str:
    return f"{count} healthy replica{'' if count == 1 else 's'}"


def check_minimum(service: CheckedService) -> Iterator[Finding]:
    """Refuse settings with which the minimum cannot be kept, and yield warnings."""
    if MIN_REPLICAS in (service.settings.get("labels") or {}):
        service.refuse(_PATH[1:], "is a label of the container", "the same label under `deploy.labels`")
    labels = service.deploy.get("labels") or {}
    if MIN_REPLICAS not in labels:
        return
    if not (minimum := service.declared.minimum):
        service.refuse(_PATH, "is no number of replicas", "a whole number from 1", value=labels[MIN_REPLICAS])
    elif service.declared.is_meant_to_end:
        service.refuse(_PATH, "does not fit a service whose tasks end", "the label in a service that keeps running")
    elif service.mode == "replicated":
        _check_replicas(service, minimum)
    elif service.tasks <= minimum:  # no refusal, because hosts may have been lost
        yield stack_warning(
            "minimum-without-hosts",
            service.stack.name,
            f"{service.name} needs {healthy_replicas(minimum)} and has hosts for "
            f"{service.tasks}, which blocks its releases and drains. Add a host, or lower {MIN_REPLICAS}",
        )
    if minimum:
        mounts = mounts_in(service.stack.name, service.stack.normal, service.settings)
        orders = service.declared.starts_first, service.declared.rollback_starts_first
        for key, starts_first in zip(UPDATE_KEYS, orders, strict=True):
            _check_pace(service, key)
            if starts_first:
                _check_order(service, key, mounts)
        _check_health(service)


def _check_order(service: CheckedService, key: str, mounts: list[Mount]) -> None:
    if any(mount.source for mount in exclusive_mounts(mounts)):
        what = "lets the old and the new container of a replica write the same data"
        service.refuse(("deploy", key, "order"), what, "stop-first", value="start-first")


def _check_health(service: CheckedService) -> None:
    """Require a check in the file, because nothing tells before the release whether the image has one."""
    if health_check_of(service.settings).get("test") in (None, []):
        what = f"is missing or disabled, so {MIN_REPLICAS} would count a replica that has not caught up"
        allowed = "a command that succeeds once the replica has all data; repeat the image's own check if it does that"
        service.refuse_update(("healthcheck", "test"), what, allowed)


def _check_replicas(service: CheckedService, minimum: int) -> None:
    if service.tasks <= minimum:
        what = f"leaves no replica to spare beside {MIN_REPLICAS}: {minimum}"
        allowed = f"at least {minimum + 1}; or lower or remove the label"
        service.refuse(("deploy", "replicas"), what, allowed, value=service.tasks)
    if int((service.deploy.get("placement") or {}).get("max_replicas_per_node") or 0) != 1:
        allowed = "`placement: {max_replicas_per_node: 1}`, or `mode: global`"
        service.refuse(_PATH, "needs each replica on a host of its own", allowed)


def _check_pace(service: CheckedService, key: str) -> None:
    """Swarm does not know the label. It has to replace one task at a time, and stop at the first failure."""
    settings, what = service.deploy.get(key) or {}, f"lets Swarm stop more replicas than {MIN_REPLICAS} allows"
    if int(settings.get("parallelism", 1)) != 1:
        service.refuse(("deploy", key, "parallelism"), what, "1", value=settings["parallelism"])
    if settings.get("failure_action") == "continue":
        allowed = "pause or rollback" if key == "update_config" else "pause"
        service.refuse(("deploy", key, "failure_action"), what, allowed, value="continue")
    if float(settings.get("max_failure_ratio") or 0):
        service.refuse(("deploy", key, "max_failure_ratio"), what, "0", value=settings["max_failure_ratio"])


def describe_recreation(service: str) -> str:
    return (
        f"service {service} would lose all replicas at once, so the update will refuse. To accept that, remove "
        f"{MIN_REPLICAS} for this update"
    )


def plan_guard(service: str, minimum: int, *, replaces: bool, removes: bool, kept: int | None = None) -> Step | None:
    """Return the wait before a release that may leave too few healthy replicas, or None.

    :param replaces: the release may stop replicas one at a time, for new tasks.
    :param removes: it may stop some at once, for new constraints or a lower number of replicas.
    :param kept: healthy replicas that are certain to stay after that; None if they are not known, as in a preview.
    """
    if not (replaces or removes) or (kept is not None and kept - int(replaces) >= minimum):
        return None
    return Step(
        f"the release of service {service} must leave {healthy_replicas(minimum)} at every moment; it waits for "
        "that, or fails before it stops one"
    )


def describe_hosts(service: str, minimum: int) -> str:
    return (
        f"before its replica stops on a host, service {service} must have {healthy_replicas(minimum)} on other "
        "hosts; the update waits for them, or stops there"
    )
