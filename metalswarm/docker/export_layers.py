"""Program for a host that writes the files of an image's archive, without its lower layers.

`docker save` always assembles every layer. This program assembles only the upper ones in the same way, from the files
of the driver overlay2 and from the tar headers that Docker keeps for each layer. It uses only the standard library of
Python 3.9. Arguments: Docker's root directory, the target directory, the number of layers to leave out, the image's
ID, and its names.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

_FILE = 1  # type of an entry that stands for the content of a file; the others have headers and padding
_PART = 1 << 20


def export(root: Path, target: Path, skipped: int, image_id: str, names: list[str]) -> None:
    database = root / "image" / "overlay2"
    config = (database / "imagedb" / "content" / image_id.replace(":", "/")).read_bytes()
    digests = json.loads(config)["rootfs"]["diff_ids"]
    paths = ["blobs/" + digest.replace(":", "/") for digest in digests]
    (target / "blobs" / "sha256").mkdir(parents=True)
    (target / "config.json").write_bytes(config)
    (target / "manifest.json").write_text(json.dumps([{"Config": "config.json", "RepoTags": names, "Layers": paths}]))
    for chain, digest, path in list(zip(_chain_ids(digests), digests, paths))[skipped:]:  # noqa: B905  (Python 3.9)
        layer = database / "layerdb" / chain.replace(":", "/")
        files = root / "overlay2" / (layer / "cache-id").read_text() / "diff"
        _write_layer(_parts(layer / "tar-split.json.gz", files), target / path, digest)


def _chain_ids(digests: list[str]) -> Iterator[str]:
    """Yield the ID of each layer together with the layers below it. Source: OCI image specification, ChainID."""
    chain = ""
    for digest in digests:
        chain = "sha256:" + hashlib.sha256(f"{chain} {digest}".encode()).hexdigest() if chain else digest
        yield chain


def _parts(headers: Path, files: Path) -> Iterator[bytes]:
    with gzip.open(headers) as entries:
        for entry in map(json.loads, entries):
            if entry["type"] != _FILE:
                yield base64.b64decode(entry.get("payload") or "")
            elif entry.get("size"):
                name = os.fsdecode(base64.b64decode(entry["name_raw"])) if entry.get("name_raw") else entry["name"]
                with (files / os.path.normpath("/" + name).lstrip("/")).open("rb") as file:
                    while part := file.read(_PART):
                        yield part


def _write_layer(parts: Iterator[bytes], path: Path, digest: str) -> None:
    written = hashlib.sha256()
    with path.open("wb") as file:
        for part in parts:
            written.update(part)
            file.write(part)
    if f"sha256:{written.hexdigest()}" != digest:
        raise ValueError(f"the files of layer {digest} give another digest")


if __name__ == "__main__":
    export(Path(sys.argv[1]), Path(sys.argv[2]), int(sys.argv[3]), sys.argv[4], sys.argv[5:])
