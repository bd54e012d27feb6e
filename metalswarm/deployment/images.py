"""Images of a Docker stack: where the hosts get them."""

import re
from collections.abc import Collection, Iterable

from metalswarm.compose.deployment import Deployment
from metalswarm.docker.image import full_name
from metalswarm.model.labels import IMAGE_LABEL
from metalswarm.model.service import Service


def is_image(running: str, written: str) -> bool:
    """Return True if Swarm has the image that a file names. Docker adds a tag and a digest, and shortens the name."""
    if "@" in written:
        return running.partition("@")[2] == written.partition("@")[2]
    return _short_name(running.partition("@")[0]) == _short_name(written)


def _short_name(image: str) -> str:
    return re.sub(r"^(index\.)?docker\.io/(library/)?", "", full_name(image))


def has_hand_image(service: Service) -> bool:
    """Return True if a service has got another image since its last deployment."""
    written = service.labels.get(IMAGE_LABEL)
    return written is not None and not is_image(service.image, written)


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
