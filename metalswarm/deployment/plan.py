"""Decisions about the Docker stacks of a swarm: what goes first, what is refused, in which order the stacks follow."""

import re
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from graphlib import CycleError, TopologicalSorter

from metalswarm.advice import on_host
from metalswarm.compose.deployment import Deployment
from metalswarm.compose.services.volumes import consumers_in
from metalswarm.compose.syntax.objects import networks_in, object_name
from metalswarm.compose.syntax.service import declared_services
from metalswarm.deployment.objects import (
    definition_of,
    id_of,
    is_defined_by,
    is_overlay,
    labels_of,
    name_of,
    overlap,
    subnet_configs,
    subnets_in,
    with_labels,
)
from metalswarm.model.entries import Entry
from metalswarm.model.finding import Cure, Finding
from metalswarm.model.labels import DEFINITION, NAMESPACE, OWNER_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service

# These exist on every host, and services can use them.
_BUILT_IN = ("host", "bridge", "none")
_KINDS = ("networks", "secrets", "configs")


@dataclass(frozen=True)
class Contents:
    """Objects of a swarm, as the API lists them."""

    services: Sequence[Service] = ()
    networks: Sequence[Entry] = ()
    secrets: Sequence[Entry] = ()
    configs: Sequence[Entry] = ()


@dataclass(frozen=True)
class StackPlan:
    """Steps of an update, in their order.

    :ivar services: services that are removed first, name by ID.
    :ivar ports: ports that a service gives up first, because another one gets them, by the service's ID.
    :ivar networks: networks that are removed when their services have stopped, name by ID.
    :ivar stacks: what `docker stack deploy` gets, in this order.
    :ivar kept: services of removed stacks that stay, because somebody else has deployed them.
    """

    refused: tuple[Finding, ...] = ()
    services: Mapping[str, str] = field(default_factory=dict)
    ports: Mapping[str, frozenset[tuple[int, str]]] = field(default_factory=dict)
    networks: Mapping[str, str] = field(default_factory=dict)
    stacks: tuple[Deployment, ...] = ()
    kept: tuple[str, ...] = ()


def plan_stacks(
    wanted: Sequence[Deployment], seen: Contents, owner: str, *, manager: str, deployed: Collection[str] = ()
) -> StackPlan:
    """Plan the change from the contents of a swarm to the wanted Docker stacks.

    An existing stack with the name of a wanted one is taken over if the file has all of its services.

    :param wanted: all Docker stacks of the settings.
    :param owner: `project/stack`.
    :param manager: host that runs the commands of an advice.
    :param deployed: services of the last deployment. `docker stack deploy` by hand removes their owner's label.
    """
    return _Plan(wanted, seen, owner, manager, deployed).whole()


class _Ownership:
    """Decides which objects belong to the settings."""

    def __init__(self, stacks: Sequence[str], seen: Contents, owner: str) -> None:
        self._owner = owner
        labels = [service.labels for service in seen.services]
        labels += map(labels_of, (*seen.networks, *seen.secrets, *seen.configs))
        # A removed stack is found by its labels, also after a run that was killed before the state was written.
        made = {own.get(NAMESPACE, "") for own in labels if own.get(OWNER_LABEL) == owner}
        self._stacks = {*stacks, *made} - {""}

    def has(self, labels: Mapping[str, str]) -> bool:
        return labels.get(OWNER_LABEL, self._owner) == self._owner and (
            OWNER_LABEL in labels or labels.get(NAMESPACE, "") in self._stacks
        )


class _Plan:
    def __init__(
        self, wanted: Sequence[Deployment], seen: Contents, owner: str, manager: str, deployed: Collection[str]
    ) -> None:
        self._wanted, self._seen, self._owner = wanted, seen, owner
        self._manager, self._deployed = manager, deployed
        self._own = _Ownership([one.name for one in wanted], seen, owner)
        self._services = {
            service.name: service for stack in wanted for service in declared_services(stack.name, stack.document)
        }
        consumers = (one for stack in wanted for one in consumers_in(stack.name, stack.document))
        self._written = {volume for one in consumers for volume in one.written}
        self._networks = {
            object_name(stack.name, "networks", name, stack.document): (stack.name, entry)
            for stack in wanted
            for name, entry in networks_in(stack.document).items()
            if not entry.get("external")
        }

    def whole(self) -> StackPlan:
        refused = [*self._added_by_others(), *self._foreign(), *self._taken(), *self._missing()]
        try:
            order = tuple(TopologicalSorter(self._needs()).static_order())
        except CycleError as error:
            order, ring = (), " and ".join(dict.fromkeys(error.args[1]))
            refused.append(
                Finding.fault(
                    "stack-cycle",
                    f"stacks {ring}",
                    f"stacks {ring} need networks, secrets or configs of each other",
                    Cure(f"make {ring} one stack"),
                )
            )
        if refused:
            return StackPlan(tuple(refused))
        stacks = {stack.name: stack for stack in self._wanted}
        return StackPlan(
            services=self._removed,
            ports=dict(self._released()),
            networks=self._remade,
            stacks=tuple(self._labelled(stacks[name]) for name in order),
            kept=tuple(
                service.name
                for service in self._seen.services
                if self._own.has(service.labels) and not self._has_deployed(service)
            ),
        )

    def _has_deployed(self, service: Service) -> bool:
        """Return True for a service of these settings, and for one that a file takes over."""
        labels = service.labels
        if OWNER_LABEL in labels:
            return bool(labels[OWNER_LABEL] == self._owner)
        if wanted := self._services.get(service.name):
            return labels.get(NAMESPACE) == wanted.stack
        return NAMESPACE in labels and service.name in self._deployed

    @cached_property
    def _others(self) -> dict[str, list[str]]:
        """Services that somebody else has deployed to a wanted stack, and that its file does not have, by stack."""
        found: dict[str, list[str]] = {}
        names = {stack.name for stack in self._wanted}
        for service in self._seen.services:
            labels, name = service.labels, service.name
            is_known = OWNER_LABEL in labels or name in self._services or name in self._deployed
            if labels.get(NAMESPACE) in names and not is_known:
                found.setdefault(labels[NAMESPACE], []).append(name)
        return found

    def _docker(self, *command: str) -> str:
        return on_host(self._manager, shlex.join(["docker", *command]))

    def _added_by_others(self) -> Iterator[Finding]:
        for stack, services in sorted(self._others.items()):
            several = len(services) > 1
            them, names = "them" if several else "it", sorted(services)
            yield Finding.fault(
                "foreign-service",
                f"stack {stack}",
                f"stack {stack} has the {'services' if several else 'service'} {', '.join(names)}, "
                "which this configuration has not created",
                Cure(
                    f"add {them} to the Compose file, or choose another name for the stack; "
                    f"or end {them} with {self._docker('service', 'rm', *names)}"
                ),
            )

    def _foreign(self) -> Iterator[Finding]:
        """Describe objects that are in the way, and that these settings have not made."""
        where = "which this configuration has not created"
        for service in self._seen.services:
            name = service.name
            if self._has_deployed(service) or any(name in names for names in self._others.values()):
                continue
            if name in self._services:
                remove = self._docker("service", "rm", name)
                yield Finding.fault(
                    "foreign-service",
                    f"service {name}",
                    f"service {name} exists, {where}",
                    Cure(f"run {remove}, which ends that service"),
                )
            for volume in sorted(service.written_volumes & self._written) if self._own.has(service.labels) else ():
                yield Finding.fault(
                    "volume-in-use",
                    f"volume {volume}",
                    f"volume {volume} is still written by service {name}, which is left from a removed Docker stack",
                    Cure(f"run {self._docker('service', 'rm', name)}, which ends that service"),
                )
            for user, wanted in self._services.items():
                for port, _ in sorted(_clashes(service, wanted)):
                    remove = self._docker("service", "rm", name)
                    yield Finding.fault(
                        "port-in-use",
                        f"service {user}",
                        f"port {port} of service {user} is in use by service {name}, {where}",
                        Cure(f"change the published port {port} in the Compose file; or end {name} with {remove}"),
                    )
            for id_ in sorted(service.networks & self._remade.keys()):
                old = self._remade[id_]
                part = self._docker("service", "update", "--network-rm", old, name)
                yield Finding.fault(
                    "network-in-use",
                    f"network {old}",
                    f"network {old} is replaced, but service {name} uses it, {where}",
                    Cure(f"run {part}, which restarts {name} without this network"),
                )
        for network in self._seen.networks:
            name, is_own = name_of(network), self._own.has(labels_of(network))
            if network.get("Scope", "swarm") == "swarm" and name in self._networks and not is_own:
                yield Finding.fault(
                    "foreign-network",
                    f"network {name}",
                    f"network {name} exists, {where}",
                    Cure(
                        f"run {self._docker('network', 'rm', name)}; "
                        "or use it, with `external: true` in the Compose file"
                    ),
                )

    def _taken(self) -> Iterator[Finding]:
        """Describe wanted subnets that overlap with a network that stays. Docker would never start the services."""
        stay = {
            name_of(network): network
            for network in self._seen.networks
            if network.get("Scope", "swarm") == "swarm" and network["Id"] not in self._remade
        }
        for name, (stack, entry) in self._networks.items():
            if name in stay or not is_overlay(entry.get("driver")):
                continue
            for subnet in subnets_in(entry):
                for other, network in stay.items():
                    taken = [one["Subnet"] for one in subnet_configs(network) if overlap(one["Subnet"], subnet)]
                    if taken and is_overlay(network.get("Driver")):
                        own = f", or give {other} one in its Compose file" if other in self._networks else ""
                        yield Finding.fault(
                            "subnet-in-use",
                            f"network {name}",
                            f"subnet {subnet} of network {name} in stack {stack} overlaps with network {other}, "
                            f"which has {taken[0]}",
                            Cure(f"choose another subnet for {name} in its Compose file{own}"),
                        )

    def _missing(self) -> Iterator[Finding]:
        """Describe external objects that neither exist nor will."""
        for stack in self._wanted:
            for kind, name in external_objects(stack):
                exists = any(
                    name_of(entry) == name and entry.get("Scope", "swarm") == "swarm"
                    for entry in getattr(self._seen, kind)
                )
                if not exists and not self._makers(kind, name):
                    create = {
                        "networks": f"run {self._docker('network', 'create', '--driver', 'overlay', name)}",
                        "secrets": f"add {name} to `secrets` of stack {stack.name} in the stack file",
                        "configs": f"give {name} a `file` instead of `external` in the Compose file",
                    }
                    one = f"{kind.removesuffix('s')} {name} of stack {stack.name}"
                    yield Finding.fault(
                        "external-missing", one, f"{one} is external and does not exist", Cure(create[kind])
                    )

    def _makers(self, kind: str, name: str) -> list[str]:
        """Return the stacks that create an object."""
        return [stack.name for stack in self._wanted if (kind, name) in own_objects(stack)]

    def _needs(self) -> dict[str, set[str]]:
        """Return the stacks that each stack needs, by name. Those with subnets come first.

        Otherwise Docker may give such a subnet to a network for which it chooses one.
        """
        chosen = {stack for stack, entry in self._networks.values() if subnets_in(entry)}
        return {
            stack.name: {maker for kind, name in external_objects(stack) for maker in self._makers(kind, name)}
            for stack in sorted(self._wanted, key=lambda stack: stack.name not in chosen)
        }

    @cached_property
    def _remade(self) -> dict[str, str]:
        """Networks that Docker cannot change, or whose subnet another one gets."""
        found = {}
        subnets = [subnet for _, entry in self._networks.values() for subnet in subnets_in(entry)]
        for network in self._seen.networks:
            name = name_of(network)
            if not self._own.has(labels_of(network)) or network.get("Scope", "swarm") != "swarm":
                continue
            stack, entry = self._networks.get(name, ("", {}))
            given = labels_of(network).get(NAMESPACE, stack)
            if name in self._networks:
                goes = given != stack or not is_defined_by(network, entry)
            else:
                taken = [config["Subnet"] for config in subnet_configs(network)]
                goes = any(overlap(one, other) for one in taken for other in subnets)
            if goes:
                found[str(network["Id"])] = name
        return found

    @cached_property
    def _removed(self) -> dict[str, str]:
        """Services that nobody wants any more, or that Docker cannot change."""
        found = {}
        for service in filter(self._has_deployed, self._seen.services):
            wanted = self._services.get(service.name)
            if (
                wanted is None
                or service.stack != wanted.stack
                or wanted.mode != service.mode
                or self._remade.keys() & service.networks
            ):
                found[service.id] = service.name
        return found

    def _released(self) -> Iterator[tuple[str, frozenset[tuple[int, str]]]]:
        for service in self._seen.services:
            name = service.name
            if service.id in self._removed or name not in self._services:
                continue
            own, taken = self._services[name], set[tuple[int, str]]()
            for other in (other for user, other in self._services.items() if user != name):
                taken |= _clashes(service, other)
                # Within a stack, a task waits for a port in host mode. It does not wait for another stack's release.
                if other.stack != own.stack:
                    taken |= service.host_ports & other.host_ports
            if ports := taken - own.ingress_ports - (own.host_ports - service.ingress_ports):
                yield service.id, frozenset(ports)

    def _labelled(self, stack: Deployment) -> Deployment:
        """Add the owner's label to all objects, and use networks that exist without a stack."""
        document = dict(stack.document)
        label = {OWNER_LABEL: self._owner}
        document["services"] = {
            name: {**service, "deploy": with_labels(service.get("deploy") or {}, label)}
            for name, service in (document.get("services") or {}).items()
        }
        adopted = {
            name_of(network)
            for network in self._seen.networks
            if self._own.has(labels_of(network))
            and NAMESPACE not in labels_of(network)
            and network["Id"] not in self._remade
        }
        networks: dict[str, Entry] = {}
        for name, entry in networks_in(stack.document).items():
            known = object_name(stack.name, "networks", name, document)
            if known in adopted and not entry.get("external"):
                networks[name] = {"external": True, "name": known}
            elif entry.get("external"):
                networks[name] = entry
            else:
                networks[name] = with_labels(entry, {**label, DEFINITION: definition_of(entry)})
        document["networks"] = networks
        for kind in ("secrets", "configs"):
            if entries := document.get(kind):
                document[kind] = {
                    name: entry if entry.get("external") else with_labels(entry, label)
                    for name, entry in entries.items()
                }
        return replace(stack, document=document)


def find_leftovers(wanted: Sequence[Deployment], seen: Contents, owner: str) -> dict[str, dict[str, str]]:
    """Return the objects of these settings that no file has any more and no service uses: by kind, name by ID.

    Secrets and configs of somebody else stay after a take-over, because nobody could restore their content.

    :param wanted: all Docker stacks of the settings.
    """
    own = _Ownership([one.name for one in wanted], seen, owner)
    kept = {
        (kind, object_name(stack.name, kind, name, stack.document))
        for stack in wanted
        for kind in _KINDS
        for name, _ in _entries(stack, kind)
    }
    used: set[str] = set()
    for service in seen.services:
        used |= service.input_ids | service.networks

    def left(kind: str) -> dict[str, str]:
        return {
            id_of(entry): name_of(entry)
            for entry in getattr(seen, kind)
            if own.has(labels_of(entry))
            and (kind == "networks" or OWNER_LABEL in labels_of(entry))
            and (kind, name_of(entry)) not in kept
            and id_of(entry) not in used
            and entry.get("Scope", "swarm") == "swarm"
        }

    return {kind: left(kind) for kind in _KINDS}


def newest_managers(nodes: Sequence[Node]) -> list[tuple[str, str]]:
    """Return host and engine version of the reachable managers, the newest engine first."""
    managers = [(node.host, node.engine_version) for node in nodes if node.reachable]
    return sorted(managers, key=lambda pair: [int(number) for number in re.findall(r"\d+", pair[1])[:3]], reverse=True)


def _entries(stack: Deployment, kind: str) -> Iterable[tuple[str, Entry]]:
    """Return name and definition of the objects of one kind that a stack uses or makes."""
    return (networks_in(stack.document) if kind == "networks" else stack.document.get(kind) or {}).items()


def _clashes(service: Service, wanted: Service) -> frozenset[tuple[int, str]]:
    """Return the ports for which Swarm refuses a service beside an existing one. Only host mode can share a port."""
    common = (service.ingress_ports | service.host_ports) & (wanted.ingress_ports | wanted.host_ports)
    return common & (service.ingress_ports | wanted.ingress_ports)


def own_objects(stack: Deployment) -> Iterator[tuple[str, str]]:
    """Yield kind and name in Docker of the networks, secrets and configs that a stack creates."""
    for kind in _KINDS:
        for key, entry in _entries(stack, kind):
            if not entry.get("external"):
                yield kind, object_name(stack.name, kind, key, stack.document)


def external_objects(stack: Deployment) -> Iterator[tuple[str, str]]:
    """Yield kind and name in Docker of the external objects that a stack needs."""
    services = (stack.document.get("services") or {}).values()
    for kind in _KINDS:
        used = {one["source"] for service in services for one in service.get(kind) or ()} if kind != "networks" else ()
        for key, entry in _entries(stack, kind):
            name = str(entry.get("name") or key)
            if entry.get("external") and (kind == "networks" or key in used) and name not in _BUILT_IN:
                yield kind, name
