"""Images of a Docker stack: where the hosts get them."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from metalswarm.compose.deployment import Deployment
from metalswarm.docker.image import full_name

__all__ = ["needed_registries", "resolve_rule"]


def resolve_rule(stack: Deployment, pushed: Iterable[str]) -> str:
    """Return the value of `--resolve-image`, which Docker takes for a whole stack.

    A registry may know another image with the name of one that the hosts got from us. So it is not asked then.

    :param pushed: images that `metalswarm image push` gave to the hosts.
    """
    return "changed" if _images(stack).isdisjoint(map(full_name, pushed)) else "never"


def needed_registries(stack: Deployment, registries: Collection[str]) -> list[str]:
    """Return the registries with a login that the images of a stack come from."""
    used = {image.partition("/")[0] for image in _images(stack)}
    return sorted(registry for registry in registries if registry in used)


def _images(stack: Deployment) -> set[str]:
    services = (stack.document.get("services") or {}).values()
    return {full_name(str(service["image"])) for service in services if service.get("image")}
