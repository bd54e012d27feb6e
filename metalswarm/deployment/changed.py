"""The constraints that bind services to their volumes, and the actions of a deployment."""

from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from metalswarm.actions import Action, Verb
from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.volumes import absolute, consumers_in, exclusive_mounts, pin_of, stopping_first
from metalswarm.deployment.drift import digest_services
from metalswarm.model.constraints import with_volumes
from metalswarm.model.entries import Entry
from metalswarm.model.labels import FROM_IMAGE, OWNER_LABEL
from metalswarm.model.service import Service
from metalswarm.model.volume import Mount

Bound = Mapping[str, Collection[str]]
"""The volumes to which each service is bound, by the service's name."""


_ORDERED = ("UpdateConfig", "RollbackConfig")


def with_bindings(stack: Deployment, bound: Bound) -> Deployment:
    """Return the stack with the constraints of its bound services. An exclusive volume makes one stop-first."""
    services = dict(stack.document["services"])
    for name, consumer in zip(list(services), consumers_in(stack.name, stack.document), strict=True):
        volumes = bound.get(consumer.name, ())
        services[name] = _constrained(services[name], volumes)
        if {*consumer.exclusive} & {*volumes}:
            services[name] = stopping_first(services[name])
    return replace(stack, document={**stack.document, "services": services})


def rebound(service: Service, bound: Bound) -> Service | None:
    """Do the same to a running service. Return None without a change, and for a job, which would run."""
    if service.replicas is None:
        return None
    volumes, edited = {*bound.get(service.name, ())}, service
    if service.bound_volumes != volumes:
        edited = service.with_constraints(with_volumes(service.constraints, volumes))
    if volumes & {*(mount.source for mount in exclusive_mounts(service.mounts)), pin_of(service.name)}:
        edited = edited.stopping_first()  # version 0.3 has deployed it start-first
    return None if edited == service else edited


def with_named_volumes(service: Service, mounts: Iterable[Mount], bound: Collection[str]) -> Service:
    """Return a running service with these volumes, as its next deployment would write it.

    :param bound: those of the volumes that it gets a constraint for.
    """
    listed = {absolute(given["Target"]): given for given in service.container.get("Mounts") or ()}
    for mount in mounts:
        named = {"Type": "volume", "Source": mount.source, "Target": mount.target}
        listed[absolute(mount.target)] = {**named, "VolumeOptions": {"Labels": dict(mount.labels)}}

    def order(given: Entry) -> str:
        return given["Target"] if FROM_IMAGE in Mount.of(given).labels else ""

    service = service.with_container(Mounts=sorted(listed.values(), key=order))
    service = service.with_constraints(with_volumes(service.constraints, {*service.bound_volumes, *bound}))
    configs = {key: {**service.spec[key], "Order": "stop-first"} for key in _ORDERED if service.spec.get(key)}
    for config in configs.values():
        if config.get("FailureAction") == "rollback":  # the earlier version would start without the data
            config["FailureAction"] = "pause"
    return service.with_spec(**configs)


def service_actions(
    cluster: str, stack: str, before: Sequence[Service], after: Sequence[Service], seed: bytes, deployed: Container[str]
) -> Iterator[Action]:
    """Yield what the deployment of a stack has done to its services.

    :param deployed: services of the last update. `docker stack deploy` by hand removes their owner.
    """
    # Docker drops the image's platforms when it deploys a service again. That restarts no task.
    sides = ([service.with_placement(Platforms=None) for service in side] for side in (before, after))
    was, now = (digest_services(side, [stack], seed) for side in sides)
    jobs = {service.name for service in after if service.is_job}
    # A service that is taken over is new to this Pulumi stack.
    ours = {service.name for service in before if OWNER_LABEL in service.labels}
    for name, digest in now.items():
        if name not in was or not (name in ours or name in deployed):
            yield Action(Verb.CREATE_SERVICE, cluster, name)
        elif digest != was[name] or name in jobs:
            yield Action(Verb.UPDATE_SERVICE, cluster, name)


def _constrained(service: Entry, volumes: Collection[str]) -> Entry:
    if not volumes:
        return service
    deploy = service.get("deploy") or {}
    placement = deploy.get("placement") or {}
    constraints = [*with_volumes(placement.get("constraints") or (), volumes)]
    return {**service, "deploy": {**deploy, "placement": {**placement, "constraints": constraints}}}
