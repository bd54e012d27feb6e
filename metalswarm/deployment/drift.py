"""Comparison of services with what the last update has deployed."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import product
from typing import Any

from metalswarm.actions import Step, Verb, named
from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.digest import digest_with
from metalswarm.compose.services.image_volumes import named_in
from metalswarm.deployment.images import has_hand_image
from metalswarm.model.constraints import with_volumes
from metalswarm.model.entries import part
from metalswarm.model.labels import VERSION_LABEL
from metalswarm.model.service import Service
from metalswarm.swarm.tasks.jobs import as_deployed

FAILED_UPDATE = " after a failed update"
"""A refresh adds this to the digest of a service whose last update was paused or rolled back."""
CLOSED_PORT = " with a closed port"
"""A refresh adds this to the digest of a service whose published ports a node does not forward."""
UNLISTED_TASK = " with a task outside the DNS"
"""A refresh adds this to the digest of a service that has a running task which is missing from Swarm's DNS."""

_REPAIRS = {
    FAILED_UPDATE: "is deployed again, because Swarm has paused or rolled back its last update",
    CLOSED_PORT: "restarts, because a node does not forward its published ports",
    UNLISTED_TASK: "restarts in whole or in part, because a task is missing from Swarm's DNS",
}


def digest_services(services: Sequence[Service], stacks: Collection[str], seed: bytes) -> dict[str, str]:
    """Return a digest of the settings of each service by its name.

    :param stacks: Docker stacks whose services count.
    """
    return {service.name: digest_service(service, seed) for service in services if service.stack in stacks}


def digest_service(service: Service, seed: bytes) -> str:
    settings = _settings(as_deployed(service).spec)
    # Versions up to 0.4 recorded a service with such an image as correct. It must not match that record.
    return digest_with(seed, [settings, "image set by hand"] if has_hand_image(service) else settings)


def is_as_recorded(service: Service, recorded: str, seed: bytes) -> bool:
    """Return True if nobody has changed a service. Its first binding may have made it stop-first."""
    variants = [service, *_before_naming(service)]
    if service.bound_volumes:
        variants.append(service.with_spec(UpdateConfig={**part(service.spec, "UpdateConfig"), "Order": "start-first"}))
    return any(digest_service(variant, seed) == recorded for variant in variants)


def _before_naming(service: Service) -> Iterator[Service]:
    """Yield the settings that a service may have had before an update gave names to the volumes of its image."""
    if not (named := named_in(service.mounts)):
        return
    unnamed = [mount for mount in service.container["Mounts"] if mount["Target"] not in named]
    orders: tuple[dict[str, str], ...] = ({}, {"Order": "start-first"})
    for order, action, rollback_order in product(orders, ({}, {"FailureAction": "rollback"}), orders):
        yield service.with_container(Mounts=unnamed).with_spec(
            UpdateConfig={**part(service.spec, "UpdateConfig"), **order, **action},
            RollbackConfig={**part(service.spec, "RollbackConfig"), **rollback_order},
        )


def _settings(spec: Mapping[str, Any]) -> Any:
    """Leave out the counter with which a rebalance or a forced update restarts tasks, and bindings to volumes."""
    template = {key: value for key, value in spec["TaskTemplate"].items() if key != "ForceUpdate"}
    placement = template.get("Placement") or {}
    template["Placement"] = {**placement, "Constraints": [*with_volumes(placement.get("Constraints") or ())]}
    labels = {key: value for key, value in (spec.get("Labels") or {}).items() if key != VERSION_LABEL}
    return _bare({**spec, "Labels": labels, "TaskTemplate": template})


def _bare(value: Any) -> Any:
    """Leave out empty values, because another version of the engine lists others."""
    if isinstance(value, Mapping):
        return {key: bare for key, member in value.items() if (bare := _bare(member))}
    return [_bare(member) for member in value] if isinstance(value, list) else value


def describe_drift(deployed: Mapping[str, str], seen: Mapping[str, str]) -> Iterator[Step]:
    """Describe the services that somebody has changed or removed since the last update.

    :param deployed: digests after the last update.
    :param seen: digests at the last refresh.
    """
    differing = {name for name, digest in deployed.items() if seen.get(name, digest) != digest}
    for mark, repair in _REPAIRS.items():
        marked = {name for name in differing if seen[name] == deployed[name] + mark}
        differing -= marked
        for name in sorted(marked):
            yield Step(f"service {name} {repair}", may=named([name], Verb.UPDATE_SERVICE, Verb.OUTAGE))
    changed = sorted(differing)
    removed = sorted(deployed.keys() - seen.keys())
    for names, what, verb in ((removed, "removed", Verb.CREATE_SERVICE), (changed, "changed", Verb.UPDATE_SERVICE)):
        if names:
            several = len(names) > 1
            subject = f"{'services' if several else 'service'} {names_in_short(names)}"
            was, them = ("were", "them") if several else ("was", "it")
            text = f"{subject} {was} {what} by hand; the next `pulumi up` restores {them}"
            yield Step(text, named(names, verb), named(names, Verb.OUTAGE))


def describe_left_alone(services: Sequence[str]) -> str:
    """Describe services that differ from their record, and that the preview has not named."""
    return (
        f"changed, rolled back or removed since the last release, and left alone: {names_in_short(services)}. "
        "`pulumi up --refresh` restores what the files say"
    )


def describe_leftovers(found: Collection[str], wanted: Collection[str]) -> Iterator[Step]:
    """Describe the services of an earlier update that are back, as after the restore of a swarm.

    :param wanted: services of the files.
    """
    for name in sorted({*found} - {*wanted}):
        text = f"service {name} is left from an earlier update, and is removed unless the files have it"
        yield Step(text, may=named([name], Verb.REMOVE_SERVICE, Verb.OUTAGE))
    for name in sorted({*found} & {*wanted}):
        text = f"service {name} is left from an earlier update, and may restart"
        yield Step(text, may=named([name], Verb.UPDATE_SERVICE, Verb.OUTAGE))
