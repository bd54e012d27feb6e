"""The recipe with which a host writes an image's archive without its lower layers. No I/O.

`docker save` always assembles every layer. A recipe assembles only the upper ones in the same way, from the files of
the driver overlay2 and from the tar headers that Docker keeps for each layer. `layers.sh` follows it with `cat`.
"""

import base64
import gzip
import hashlib
import itertools
import json
import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

_FILE = 1  # type of an entry that stands for the content of a file; the others have headers and padding


@dataclass(frozen=True)
class SplitLayer:
    """A layer as Docker stores it.

    :ivar cache_id: the name of its directory below `overlay2`.
    :ivar headers: the content of its `tar-split.json.gz`.
    """

    cache_id: str
    headers: bytes


def layer_digests(config: bytes) -> list[str]:
    return [*(json.loads(config)["rootfs"].get("diff_ids") or ())]


def chain_ids(digests: Sequence[str]) -> list[str]:
    """Return the ID of each layer together with the layers below it. Source: OCI image specification, ChainID."""

    def stacked(below: str, digest: str) -> str:
        return "sha256:" + hashlib.sha256(f"{below} {digest}".encode()).hexdigest()

    return [*itertools.accumulate(digests, stacked)]


def recipe(config: bytes, names: Sequence[str], layers: Mapping[str, SplitLayer]) -> dict[str, bytes]:
    """Return the archive's own files, and a directory below `recipe` for each layer, by path.

    The file `list` of a layer names the files that make the layer when they are joined.

    :param layers: by digest.
    """
    paths = ["blobs/" + digest.replace(":", "/") for digest in layer_digests(config)]
    manifest = [{"Config": "config.json", "RepoTags": [*names], "Layers": paths}]
    files = {"config.json": config, "manifest.json": json.dumps(manifest).encode()}
    for digest, layer in layers.items():
        files.update(_layer_recipe(f"recipe/{digest.removeprefix('sha256:')}", layer))
    return files


def _layer_recipe(directory: str, layer: SplitLayer) -> Iterator[tuple[str, bytes]]:
    entries = map(json.loads, gzip.decompress(layer.headers).splitlines())
    with_content = (entry for entry in entries if entry["type"] != _FILE or entry.get("size"))
    parts: list[bytes] = []
    for is_file, group in itertools.groupby(with_content, lambda entry: entry["type"] == _FILE):
        if is_file:
            parts += [f"overlay2/{layer.cache_id}/diff".encode() + _absolute_name(entry) for entry in group]
        else:
            path = f"{directory}/{len(parts)}"
            parts.append(path.encode())
            yield path, b"".join(base64.b64decode(entry.get("payload") or "") for entry in group)
    yield f"{directory}/list", b"\0".join(parts)


def _absolute_name(entry: Mapping[str, Any]) -> bytes:
    name = base64.b64decode(entry["name_raw"]) if entry.get("name_raw") else str(entry["name"]).encode()
    return posixpath.normpath(b"/" + name)
