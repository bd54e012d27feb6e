"""Archives of an image without the layers that their target has. `docker load` does not ask for those."""

import base64
import gzip
import json
import shlex
import tarfile
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from metalswarm.docker.api import DockerApi
from metalswarm.docker.export_layers import SplitLayer, chain_ids, layer_digests, recipe
from metalswarm.docker.image_copy import copy_archive
from metalswarm.docker.store import store_in_use
from metalswarm.host.script import HostScript
from metalswarm.host.tar import pack_files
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
        shared = self.shared_length([layer.digest for layer in layers])
        # An archive has one file for a layer that occurs twice.
        needed = {layer.digest for layer in layers[shared:]}
        return {layer.path for layer in layers if layer.path in stored or layer.digest not in needed}

    def shared_length(self, digests: Sequence[str]) -> int:
        """Return how many of an image's lowest layers the classic store has."""
        return max((_common_length(digests, chain.split()) for chain in self.chains), default=0)


def _common_length(digests: Sequence[str], chain: Sequence[str]) -> int:
    for position, (wanted, stored) in enumerate(zip(digests, chain, strict=False)):
        if wanted != stored:
            return position
    return min(len(digests), len(chain))


def has_built(ssh: Ssh) -> bool:
    """Return True if an engine has the cache of an earlier build."""
    return not _SCRIPT.call(ssh, "has-built").rc


def note_build(ssh: Ssh) -> None:
    _SCRIPT.run(ssh, "note-build")


def _list_layers(read: Callable[[str], bytes]) -> list[Layer]:
    """Return the layers of an archive, or none if it has several images, which are then sent whole."""
    image, *others = json.loads(read("manifest.json"))
    if others:
        return []
    return [*map(Layer, image["Layers"] or (), layer_digests(read(image["Config"])), strict=False)]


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
def unpack_image(
    source: Ssh, names: Sequence[str], targets: Collection[StoredLayers], *, seconds: float
) -> Iterator[UnpackedImage]:
    """Keep the files of an image on its host during the block.

    :param targets: the layers of the engines that will get the image.
    """
    if packed := _thin_recipe(source, names, targets, seconds):
        directory = _SCRIPT.run(source, "export", stdin=packed, timeout=seconds).strip()
    else:
        directory = _SCRIPT.run(source, "unpack", *names, timeout=seconds).strip()
    try:
        layers = _list_layers(lambda path: source.run(["cat", f"{directory}/{path}"]).raw)
        yield UnpackedImage(source, names, directory, layers)
    finally:
        source.run(["rm", "-rf", "--", directory])


def _thin_recipe(source: Ssh, names: Sequence[str], targets: Collection[StoredLayers], seconds: float) -> bytes:
    """Return the packed recipe of the layers that a target lacks. It is empty if the host can leave out no layer."""
    config = base64.b64decode(_SCRIPT.run(source, "read-config", names[0]))
    digests = layer_digests(config) if config else []
    if not (skipped := min((target.shared_length(digests) for target in targets), default=0)):
        return b""
    lines = _SCRIPT.run(source, "read-layers", *chain_ids(digests)[skipped:], timeout=seconds).splitlines()
    layers = [SplitLayer(cache_id, base64.b64decode(headers)) for cache_id, headers in map(str.split, lines)]
    files = recipe(config, names, dict(zip(digests[skipped:], layers, strict=True)))
    return gzip.compress(pack_files(files), compresslevel=1)
