"""The only reasons for which one Docker stack waits for another. No I/O."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from metalswarm.compose.services.routes import NETWORK
from metalswarm.compose.services.volumes import mounts_in
from metalswarm.compose.syntax.objects import networks_in, object_name
from metalswarm.deployment.objects import name_of, subnets_in
from metalswarm.deployment.plan import Contents, StackPlan, external_objects, own_objects
from metalswarm.deployment.release import Release, published_by
from metalswarm.model.service import Service

_Key = tuple[str, str]


@dataclass
class Clearing:
    """Services, networks and ports that have to go before some stacks are deployed.

    :ivar releases: the stacks that lose them or need their place. Nothing goes before all of these stacks are ready.
    :ivar remover: the stack that carries it out; empty until then.
    """

    plan: StackPlan
    releases: Sequence[Release]
    remover: str = ""
    is_done: bool = False


def plan_clearings(plan: StackPlan, releases: Sequence[Release], services: Sequence[Service]) -> list[Clearing]:
    """Split what goes before the first stages into independent parts. A stack belongs to at most one part.

    :param services: of the swarm.
    """
    groups: list[set[_Key]] = []
    for keys in _connections(plan, releases, services):
        merged = keys.union(*(group for group in groups if group & keys))
        groups = [*(group for group in groups if not group & keys), merged]
    return [
        Clearing(
            StackPlan(
                services={id_: name for id_, name in plan.services.items() if ("service", id_) in group},
                networks={id_: name for id_, name in plan.networks.items() if ("network", id_) in group},
                ports={id_: ports for id_, ports in plan.ports.items() if ("ports", id_) in group},
            ),
            [release for release in releases if ("stack", release.name) in group],
        )
        for group in groups
    ]


def _connections(plan: StackPlan, releases: Sequence[Release], services: Sequence[Service]) -> Iterator[set[_Key]]:
    """Yield each object that goes early, together with the stacks and networks that depend on it."""
    late_services = {id_ for release in releases for id_ in release.removals}
    late_ports = {id_ for release in releases for id_ in release.ports}
    for service in services:
        id_, stack = service.id, service.stack
        own = _keys(release for release in releases if release.name == stack)
        if id_ in plan.services and id_ not in late_services:
            heirs = _keys(release for release in releases if _takes_place_of(release, service))
            networks = {("network", network) for network in service.networks & {*plan.networks}}
            yield {("service", id_), *own, *heirs, *networks}
        if id_ in plan.ports and id_ not in late_ports:
            yield {("ports", id_), *own, *_heirs_of_ports(plan.ports[id_], releases)}
    for id_, name in plan.networks.items():
        yield {("network", id_), *_heirs_of_network(name, releases)}


def _keys(releases: Iterable[Release]) -> set[_Key]:
    return {("stack", release.name) for release in releases}


def _heirs_of_ports(ports: Collection[tuple[int, str]], releases: Sequence[Release]) -> set[_Key]:
    numbers = {str(port) for port, _ in ports}
    return _keys(release for release in releases if numbers & _ports(release))


def _heirs_of_network(name: str, releases: Sequence[Release]) -> set[_Key]:
    """Return the stacks that may want the network's name, or its subnet."""
    return _keys(release for release in releases if name in _networks(release) or _chosen_networks(release))


def _takes_place_of(release: Release, service: Service) -> bool:
    """Return True if a stack wants the name, a port or the data of a service."""
    written = {mount.source for mount in service.mounts if mount.source and not mount.read_only}
    mounted = {
        mount.source
        for settings in release.services.values()
        for mount in mounts_in(release.name, release.stack.document, settings)
    }
    return service.name in release.services or bool(published_by(service) & _ports(release) or written & mounted)


def _ports(release: Release) -> set[str]:
    return {str(port.get("published")) for service in release.services.values() for port in service.get("ports") or ()}


def _networks(release: Release) -> set[str]:
    objects = (*own_objects(release.stack), *external_objects(release.stack))
    return {name for kind, name in objects if kind == "networks"}


def _chosen_networks(release: Release) -> set[str]:
    """Return the networks of a stack whose subnet is in its files."""
    document = release.stack.document
    networks = networks_in(document).items()
    return {object_name(release.name, "networks", name, document) for name, entry in networks if subnets_in(entry)}


def awaited_stack(release: Release, earlier: Sequence[Release], contents: Contents) -> str:
    """Return the stack that has to be deployed first, with the reason; empty if there is none.

    :param earlier: the releases before this one in the order of the plan.
    """
    kinds = {"networks": contents.networks, "secrets": contents.secrets, "configs": contents.configs}
    existing = {(kind, name_of(listed)) for kind, objects in kinds.items() for listed in objects}
    missing = {*external_objects(release.stack)} - existing
    creates_networks = any(kind == "networks" for kind, _ in {*own_objects(release.stack)} - existing)
    for other in (other for other in earlier if other.continues):
        # Docker creates a network together with its first service, which may be in a later stage.
        if needed := missing.intersection(own_objects(other.stack)):
            kind, name = min(needed)
            return f"stack {other.name} (it creates {kind.removesuffix('s')} {name})"
        unmade = {name for name in _chosen_networks(other) if ("networks", name) not in existing}
        if unmade and creates_networks and not other.deployed:
            return f"stack {other.name} (it reserves the subnet of network {min(unmade)})"
    return ""


def neighbours_of(release: Release, releases: Collection[Release]) -> list[Release]:
    """Return the stacks whose services this stack may need at its start. The proxy's network does not count."""
    networks = _networks(release) - {NETWORK}
    return [other for other in releases if other is not release and networks & _networks(other)]
