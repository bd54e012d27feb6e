"""Decisions about built images: for which hosts they are made, and which old ones go."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence

from metalswarm.compose.builds.spec import TAG_DIGITS
from metalswarm.grouping import grouped
from metalswarm.model.constraints import read_constraint, with_volumes
from metalswarm.model.labels import BUILT_LABEL, FOR_HOSTS, IMAGE_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "i686": "386"}
_BUILT = re.compile(rf"(.+):[0-9a-f]{{{TAG_DIGITS}}}")


def hosts_by_architecture(placements: Iterable[Sequence[str]], nodes: Sequence[Node]) -> dict[str, list[str]]:
    """Return the architectures on which services may run, each with all its hosts, because labels and roles change.

    Workers come first, so that a build does not slow down a manager.

    :param placements: the constraints of each service.
    """
    machines = {node.arch for constraints in placements for node in _possible_nodes(constraints, nodes)}
    ranked = sorted(nodes, key=lambda node: (not node.open, node.wanted_role == "manager", node.host))
    return grouped((_ARCHITECTURES.get(node.arch, node.arch), node.host) for node in ranked if node.arch in machines)


def _possible_nodes(texts: Sequence[str], nodes: Sequence[Node]) -> list[Node]:
    constraints = [*map(read_constraint, with_volumes(texts))]
    if fitting := [node for node in nodes if all(map(node.meets, constraints))]:
        return fitting
    # The service's hosts are still joining, and will copy the image from these.
    platform = [constraint for constraint in constraints if constraint.key == "node.platform.arch"]
    return [node for node in nodes if all(map(node.meets, platform))]


def delivered_image(service: Service) -> str:
    """Return the image of a service if it was built and is in no registry; otherwise an empty string."""
    labels = service.labels
    return labels.get(IMAGE_LABEL, "") if labels.get(BUILT_LABEL) == FOR_HOSTS else ""


def used_images(services: Iterable[Service]) -> set[str]:
    """Return the images that services run, and those that a rollback would run."""
    versions = (version for service in services for version in (service, service.previous) if version)
    return {version.image_name for version in versions}


def surplus_images(newest_first: Iterable[str], used: Collection[str], keep: int) -> Iterator[str]:
    """Yield the unused built images beyond the `keep` newest of each repository."""
    repositories = grouped((built[1], image) for image in newest_first if (built := _BUILT.fullmatch(image)))
    for images in repositories.values():
        yield from (image for image in images[keep:] if image not in used)
