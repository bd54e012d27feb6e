"""Container registry of the lab: the image `busybox`, as files that any web server can serve.

Source: OCI distribution specification, and Docker's image manifest, version 2, schema 2.
"""

import gzip
import hashlib
import io
import json
import re
import tarfile
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab.process import output
from lab.spec import LabError

MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
_CONFIG = "application/vnd.docker.container.image.v1+json"
_LAYER = "application/vnd.docker.image.rootfs.diff.tar.gzip"


def write_registry(folder: Path, packages: Path) -> None:
    """Write the registry's folder `v2`. The image has the tags of the official one, such as `1.37` and `latest`.

    :param packages: folder with the Debian package busybox-static.
    """
    package = next(packages.glob("busybox-static_*.deb"), None)
    version = re.search(r"(\d+)\.(\d+)\.(\d+)-", package.name) if package else None
    if package is None or version is None:
        raise LabError("the lab's packages have no busybox-static", seen=str(packages))
    major, minor, patch = version.groups()
    tags = ("latest", major, f"{major}.{minor}", f"{major}.{minor}.{patch}")
    start = {"Cmd": ["sh"], "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]}
    write_image(folder / "v2" / "library" / "busybox", tags, [busybox_root(package)], start)


def write_image(image: Path, tags: Sequence[str], layers: Sequence[bytes], start: dict[str, Any]) -> None:
    """Write the folder of an image for this machine's CPU.

    :param layers: tar archives, the lowest first.
    :param start: how its containers start, as in `{"Cmd": ["sh"]}`.
    """
    config = {
        "architecture": output(["dpkg", "--print-architecture"]).strip(),
        "os": "linux",
        "config": start,
        "rootfs": {"type": "layers", "diff_ids": [_digest(layer) for layer in layers]},
    }
    for name in ("blobs", "manifests"):
        (image / name).mkdir(parents=True)
    parts = {
        "config": _write(image / "blobs", _CONFIG, _json(config)),
        "layers": [_write(image / "blobs", _LAYER, gzip.compress(layer, 1, mtime=0)) for layer in layers],
    }
    written = _write(image / "manifests", MANIFEST, _json({"schemaVersion": 2, "mediaType": MANIFEST, **parts}))
    for tag in tags:
        (image / "manifests" / tag).symlink_to(written["digest"])


def busybox_root(package: Path) -> bytes:
    """Return the archive of a root file system with busybox, and a link for each of its commands."""
    with tempfile.TemporaryDirectory() as tree:
        output(["dpkg-deb", "--extract", str(package), tree])
        program = next(path for path in Path(tree).rglob("busybox") if path.is_file() and path.stat().st_mode & 0o100)
        written = io.BytesIO()
        with tarfile.open(fileobj=written, mode="w") as archive:
            entry = tarfile.TarInfo("bin/busybox")
            entry.size, entry.mode = program.stat().st_size, 0o755
            with program.open("rb") as content:
                archive.addfile(entry, content)
            for command in output([str(program), "--list"]).split():
                if command != "busybox":
                    link = tarfile.TarInfo(f"bin/{command}")
                    link.type, link.linkname = tarfile.SYMTYPE, "busybox"
                    archive.addfile(link)
    return written.getvalue()


def _write(folder: Path, kind: str, content: bytes) -> dict[str, Any]:
    """Write a file that has its digest as its name, and return its descriptor."""
    digest = _digest(content)
    (folder / digest).write_bytes(content)
    return {"mediaType": kind, "size": len(content), "digest": digest}


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def _json(document: dict[str, Any]) -> bytes:
    return json.dumps(document, sort_keys=True).encode()
