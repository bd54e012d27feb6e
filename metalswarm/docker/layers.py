"""Archives of an image without the layers that their target has. `docker load` does not ask for those."""

from __future__ import annotations

import json
import shlex
import tarfile
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from metalswarm.docker.api import DockerApi
from metalswarm.docker.image_copy import copy_archive
from metalswarm.docker.store import store_in_use
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

_SCRIPT = HostScript.load("metalswarm.docker", "layers.sh")


@dataclass(frozen=True)
class Layer:
    """A layer in an archive of `docker save`.

    :ivar digest: of its uncompressed content.
    """

    path: str
    digest: str


@dataclass(frozen=True)
class StoredLayers:
    """The layers of an engine.

    :ivar chains: in the classic store, the digests of each image's layers. A layer counts only above the same ones.
    :ivar blobs: in containerd's store, the digests of its files. A layer counts only with the same compression.
    """

    chains: tuple[str, ...] = ()
    blobs: tuple[str, ...] = ()

    @classmethod
    def read(cls, ssh: Ssh, api: DockerApi) -> StoredLayers:
        return _SCRIPT.ask(ssh, cls, f"list-{store_in_use(api.info())}")

    def needless(self, layers: Sequence[Layer]) -> set[str]:
        """Return the paths that an archive for this engine can leave out."""
        stored = {f"blobs/{digest.replace(':', '/')}" for digest in self.blobs}
        shared = max((_common_length(layers, chain.split()) for chain in self.chains), default=0)
        # An archive has one file for a layer that occurs twice.
        needed = {layer.digest for layer in layers[shared:]}
        return {layer.path for layer in layers if layer.path in stored or layer.digest not in needed}


def _common_length(layers: Sequence[Layer], chain: Sequence[str]) -> int:
    for position, (layer, digest) in enumerate(zip(layers, chain, strict=False)):
        if layer.digest != digest:
            return position
    return min(len(layers), len(chain))


def _list_layers(read: Callable[[str], bytes]) -> list[Layer]:
    """Return the layers of an archive, or none if it has several images, which are then sent whole."""
    image, *others = json.loads(read("manifest.json"))
    if others:
        return []
    digests = json.loads(read(image["Config"]))["rootfs"].get("diff_ids") or ()
    return [*map(Layer, image["Layers"] or (), digests)]


def write_missing(archive: Path, stored: StoredLayers, target: IO[bytes]) -> None:
    """Write a compressed copy of an archive on this machine, without the stored layers."""
    with tarfile.open(archive) as whole, tarfile.open(fileobj=target, mode="w:gz", compresslevel=1) as thin:

        def read(path: str) -> bytes:
            file = whole.extractfile(path)
            return file.read() if file else b""

        needless = stored.needless(_list_layers(read))
        for member in whole.getmembers():
            if member.name not in needless:
                thin.addfile(member, whole.extractfile(member) if member.isfile() else None)


@dataclass(frozen=True)
class UnpackedImage:
    """The files of an archive on a host, from which other hosts take what they lack."""

    source: Ssh
    names: Collection[str]
    directory: str
    layers: Sequence[Layer]

    def copy_to(self, target: Ssh, stored: StoredLayers, *, seconds: float) -> None:
        excluded = [f"--exclude={path}" for path in sorted(stored.needless(self.layers))]
        command = shlex.join(["tar", "-c", "-f", "-", "-C", self.directory, *excluded, "."])
        copy_archive(self.source, target, self.names, command, seconds=seconds)


@contextmanager
def unpack_image(source: Ssh, names: Collection[str], *, seconds: float) -> Iterator[UnpackedImage]:
    """Keep the files of an image on its host during the block."""
    directory = _SCRIPT.run(source, "unpack", *names, timeout=seconds).strip()
    try:
        layers = _list_layers(lambda path: source.run(["cat", f"{directory}/{path}"]).raw)
        yield UnpackedImage(source, names, directory, layers)
    finally:
        source.run(["rm", "-rf", "--", directory])
