"""Choice of the Docker stacks that an update deploys, with the constraints that bind their services to volumes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.actions import Action, Verb
from metalswarm.compose.deployment import Deployment
from metalswarm.compose.volumes import UPDATE_KEYS, bound_volumes, consumers_in, with_volumes
from metalswarm.deployment.drift import digest_services
from metalswarm.deployment.objects import Entry, name_of
from metalswarm.swarm.listing import service_of
from metalswarm.swarm.spec import OWNER_LABEL

__all__ = ["Bound", "LastDeployment", "service_actions", "stacks_to_deploy"]

Bound = Mapping[str, Collection[str]]
"""The volumes to which each service is bound, by the service's name."""


@dataclass(frozen=True)
class LastDeployment:
    """The last deployment that succeeded.

    :ivar same: stacks whose files, values and registry logins have not changed since.
    :ivar services: digest of each service after it.
    """

    same: Collection[str] = ()
    services: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, before: Mapping[str, Any], now: Mapping[str, Any]) -> LastDeployment:
        """Compare the outputs of `DockerStacks` with its new inputs."""
        last = (before.get("stacks") or {}) if before.get("logins") == now.get("logins") else {}
        same = [name for name, digest in now["stacks"].items() if last.get(name) == digest]
        return cls(same, before.get("deployed") or {})


def stacks_to_deploy(
    stacks: Iterable[Deployment], bound: Bound, last: LastDeployment, services: Sequence[Entry], seed: bytes
) -> Iterator[Deployment]:
    """Yield the stacks whose files or services have changed. Each deployment runs the jobs of a stack again.

    :param services: as the API lists them, without those that have failed.
    """
    entries = {name_of(entry): entry for entry in services}
    digests = digest_services(services, last.same, seed)

    def is_same(name: str, writers: Collection[str]) -> bool:
        if name not in digests or digests[name] != last.services.get(name):
            return False
        service = service_of(entries[name])
        orders = {(entries[name]["Spec"].get(key) or {}).get("Order") for key in ("UpdateConfig", "RollbackConfig")}
        if name in writers and "start-first" in orders:  # as release 0.3 has deployed it
            return False
        return service.replicas is None or bound_volumes(service.constraints) == {*bound.get(name, ())}

    for stack in stacks:
        own = stack.document.get("services") or {}
        writers = {
            one.name for one in consumers_in(stack.name, stack.document) if {*one.written} & {*bound.get(one.name, ())}
        }
        if stack.name not in last.same or not all(is_same(f"{stack.name}_{name}", writers) for name in own):
            placed = {name: _constrained(one, bound.get(f"{stack.name}_{name}", ())) for name, one in own.items()}
            placed |= {name: _stopping_first(one) for name, one in placed.items() if f"{stack.name}_{name}" in writers}
            yield replace(stack, document={**stack.document, "services": placed})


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
    jobs = {name_of(entry) for entry in after if "JobStatus" in entry}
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


def _stopping_first(service: Entry) -> Entry:
    deploy = service["deploy"]
    starting = [key for key in UPDATE_KEYS if (deploy.get(key) or {}).get("order") == "start-first"]
    return {**service, "deploy": {**deploy, **{key: {**deploy[key], "order": "stop-first"} for key in starting}}}


def _constrained(service: Entry, volumes: Collection[str]) -> Entry:
    if not volumes:
        return service
    deploy = service.get("deploy") or {}
    placement = deploy.get("placement") or {}
    constraints = [*with_volumes(placement.get("constraints") or (), volumes)]
    return {**service, "deploy": {**deploy, "placement": {**placement, "constraints": constraints}}}
