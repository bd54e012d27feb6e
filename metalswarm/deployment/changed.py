"""The constraints that bind services to their volumes, and the actions of a deployment."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from metalswarm.actions import Action, Verb
from metalswarm.cluster.job import is_job
from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.image_volumes import FROM_IMAGE
from metalswarm.compose.services.volumes import (
    Mount,
    absolute,
    bound_volumes,
    consumers_in,
    exclusive_mounts,
    pin_of,
    stopping_first,
    with_volumes,
)
from metalswarm.deployment.drift import digest_services
from metalswarm.deployment.objects import Entry, mounts_of, name_of
from metalswarm.swarm.spec import OWNER_LABEL
from metalswarm.swarm.tasks.listing import service_of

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


def rebound(entry: Entry, bound: Bound) -> Entry | None:
    """Do the same to the spec of a running service. Return None without a change, and for a job, which would run."""
    service, spec = service_of(entry), dict(entry["Spec"])
    if service.replicas is None:
        return None
    volumes = {*bound.get(service.name, ())}
    if bound_volumes(service.constraints) != volumes:
        constraints = [*with_volumes(service.constraints, volumes)]
        placement = {**(spec["TaskTemplate"].get("Placement") or {}), "Constraints": constraints}
        spec["TaskTemplate"] = {**spec["TaskTemplate"], "Placement": placement}
    writes = volumes & {*(mount.source for mount in exclusive_mounts(mounts_of(entry))), pin_of(service.name)}
    for key in _ORDERED:
        if writes and (spec.get(key) or {}).get("Order") == "start-first":  # as release 0.3 has deployed it
            spec[key] = {**spec[key], "Order": "stop-first"}
    return None if spec == entry["Spec"] else spec


def with_named_volumes(entry: Entry, mounts: Iterable[Mount], bound: Collection[str]) -> Entry:
    """Return the spec of a running service with these volumes, as its next deployment would write it.

    :param bound: those of the volumes that it gets a constraint for.
    """
    spec, template = dict(entry["Spec"]), entry["Spec"]["TaskTemplate"]
    listed = {absolute(given["Target"]): given for given in template["ContainerSpec"].get("Mounts") or ()}
    for mount in mounts:
        named = {"Type": "volume", "Source": mount.source, "Target": mount.target}
        listed[absolute(mount.target)] = {**named, "VolumeOptions": {"Labels": dict(mount.labels)}}

    def order(given: Entry) -> str:
        return given["Target"] if FROM_IMAGE in ((given.get("VolumeOptions") or {}).get("Labels") or ()) else ""

    own = service_of(entry).constraints
    constraints = [*with_volumes(own, {*bound_volumes(own), *bound})]
    spec["TaskTemplate"] = {
        **template,
        "ContainerSpec": {**template["ContainerSpec"], "Mounts": sorted(listed.values(), key=order)},
        "Placement": {**(template.get("Placement") or {}), "Constraints": constraints},
    }
    for key in filter(spec.get, _ORDERED):
        spec[key] = {**spec[key], "Order": "stop-first"}
        if spec[key].get("FailureAction") == "rollback":  # the earlier version would start without the data
            spec[key]["FailureAction"] = "pause"
    return spec


def service_actions(
    cluster: str,
    stacks: Iterable[Deployment],
    before: Sequence[Entry],
    after: Sequence[Entry],
    seed: bytes,
    deployed: Collection[str] = (),
) -> Iterator[Action]:
    """Yield what the deployment of these stacks has done to their services.

    :param before, after: the services, as the API lists them.
    :param deployed: services of the last update. `docker stack deploy` by hand removes their owner.
    """
    names = [stack.name for stack in stacks]
    was, now = (digest_services([*map(_without_platforms, services)], names, seed) for services in (before, after))
    jobs = {name_of(entry) for entry in after if is_job(entry)}
    # A service that is taken over is new to this Pulumi stack.
    ours = {name_of(entry) for entry in before if OWNER_LABEL in (entry["Spec"].get("Labels") or {})}
    for name, digest in now.items():
        if name not in was or not (name in ours or name in deployed):
            yield Action(Verb.CREATE_SERVICE, cluster, name)
        elif digest != was[name] or name in jobs:
            yield Action(Verb.UPDATE_SERVICE, cluster, name)


def _without_platforms(entry: Entry) -> Entry:
    """Docker drops the image's platforms when it deploys a service again. That restarts no task."""
    template = entry["Spec"]["TaskTemplate"]
    placement = {**(template.get("Placement") or {}), "Platforms": None}
    return {"Spec": {**entry["Spec"], "TaskTemplate": {**template, "Placement": placement}}}


def _constrained(service: Entry, volumes: Collection[str]) -> Entry:
    if not volumes:
        return service
    deploy = service.get("deploy") or {}
    placement = deploy.get("placement") or {}
    constraints = [*with_volumes(placement.get("constraints") or (), volumes)]
    return {**service, "deploy": {**deploy, "placement": {**placement, "constraints": constraints}}}
