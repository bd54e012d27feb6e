"""Refusals of services that cannot stay with the volume that their label names."""

from collections.abc import Sequence

from metalswarm.compose.checked import CheckedService, CheckedStack
from metalswarm.compose.services.replicas import check_replicas
from metalswarm.compose.services.volumes import Consumer, consumers_in
from metalswarm.model.labels import STAYS_WITH

_LABEL = ("deploy", "labels", STAYS_WITH)
_OPT_OUT = f'`{STAYS_WITH}: ""` in `deploy.labels` of a service that may run anywhere'


def check_followers(stacks: Sequence[CheckedStack], services: Sequence[CheckedService]) -> None:
    """Check that each followed volume gets a binding, on a host that takes all of its services."""
    if not all(stack.normal for stack in stacks):
        return
    consumers = [consumer for stack in stacks for consumer in consumers_in(stack.name, stack.normal)]
    pairs = list(zip(services, consumers, strict=True))
    bound = {volume for consumer in consumers if consumer.is_bindable for volume in consumer.written}
    for service, consumer in pairs:
        if not consumer.follows:
            check_replicas(service, consumer, bound)
            continue
        if consumer.obstacle:
            service.refuse(_LABEL, f"has no effect on a {consumer.obstacle}", "no such label, or mode: replicated")
        elif consumer.follows not in bound:
            allowed = ", ".join(sorted(bound)) or "the name in Docker of a local volume that a service writes"
            service.refuse(_LABEL, "is no bound volume", allowed, value=consumer.follows)
        else:
            _check_replicas(service, consumer)
    for volume in sorted(bound & {consumer.follows for consumer in consumers}):
        _check_common_host([service for service, user in pairs if volume in user.volumes and not user.obstacle])


def _check_replicas(service: CheckedService, consumer: Consumer) -> None:
    limit = int((service.deploy.get("placement") or {}).get("max_replicas_per_node") or 0)
    if consumer.ports:
        limit = 1
    if not limit:
        return
    why = f"a host takes {limit} of its tasks, and all stay with {consumer.follows}"
    if service.tasks > limit:
        service.refuse(("deploy", "replicas"), f"is too many: {why}", f"{limit}, or {_OPT_OUT}", value=service.tasks)
    elif service.tasks == limit and service.declared.starts_first and not consumer.exclusive:
        service.refuse(("deploy", "update_config", "order"), f"needs room for another task, but {why}", "stop-first")


def _check_common_host(group: Sequence[CheckedService]) -> None:
    # A service that fits no host at all has its own refusal.
    constrained = [service for service in group if service.constraints and service.fitting]
    if constrained and not frozenset.intersection(*(service.fitting for service in constrained)):
        *others, last = constrained
        what = f"match no host that also takes {', '.join(map(str, others))}, but these services stay together"
        last.refuse(("deploy", "placement", "constraints"), what, f"constraints that one host meets, or {_OPT_OUT}")
