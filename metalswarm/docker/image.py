"""Recognition of an image on engines with different image stores."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any

_HUB = "docker.io"

# Older engines add fields of a container to these. Source: Docker image specification v1.3.
_CONFIG = (
    "Cmd",
    "Entrypoint",
    "Env",
    "ExposedPorts",
    "Healthcheck",
    "Labels",
    "OnBuild",
    "Shell",
    "StopSignal",
    "User",
    "Volumes",
    "WorkingDir",
)


def full_name(image: str) -> str:
    """Return the name of an image with its registry and tag, as Docker completes it."""
    first, slash, _ = image.partition("/")
    if not slash:
        image = f"{_HUB}/library/{image}"
    elif "." not in first and ":" not in first and first != "localhost":
        image = f"{_HUB}/{image}"
    return image if "@" in image or ":" in image.rpartition("/")[2] else f"{image}:latest"


def image_ids(inspected: Mapping[str, Any]) -> frozenset[str]:
    """Return the engine's own ID of an image, and the digest of its configuration.

    The own ID depends on the image store: the classic store uses the configuration, that of containerd a manifest or an
    index. A copy through another store gets a new manifest. Two engines have the same image if they share one ID.

    :param inspected: output of `docker image inspect`. Source: moby, daemon/containerd/image_inspect.go.
    """
    layers = (inspected.get("RootFS") or {}).get("Layers")
    digest = configuration_digest(inspected.get("Architecture"), inspected.get("Os"), inspected.get("Config"), layers)
    return frozenset({str(inspected["Id"]), *digest})


def configuration_digest(
    architecture: str | None, system: str | None, config: Mapping[str, Any] | None, layers: Sequence[str] | None
) -> tuple[str, ...]:
    """Return the digest of an image's configuration, or nothing if the layers are unknown.

    :param layers: digests of the uncompressed layers.
    """
    if not layers:
        return ()
    # Engines differ in the fields that they show without a value.
    used = {key: value for key, value in (config or {}).items() if key in _CONFIG and value}
    text = json.dumps([architecture, system, used, list(layers)], sort_keys=True)
    return (f"configuration:{hashlib.sha256(text.encode()).hexdigest()}",)
