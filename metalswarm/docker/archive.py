"""Images on this machine: an archive of `docker save`, or an image of the local Docker daemon."""

import json
import shutil
import subprocess
import tarfile
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from lzma import LZMAError
from pathlib import Path, PurePath
from typing import Any

from metalswarm.docker.image import configuration_digest, image_ids
from metalswarm.errors import InputError, MetalError
from metalswarm.paths import path_exists

_PART = 1 << 20


@dataclass(frozen=True)
class LocalImages:
    """Images that can be sent to an engine.

    :ivar shown: file or image, as the user named it.
    :ivar ids: by the name of each image, the IDs of :func:`image_ids` that it may have on an engine.
    """

    shown: str
    ids: Mapping[str, frozenset[str]]
    _archive: Path | None = field(default=None, repr=False)

    @contextmanager
    def open(self) -> Iterator[Iterator[bytes]]:
        """Yield the archive in parts.

        :raises MetalError: the local Docker daemon did not deliver the whole image.
        """
        if self._archive is not None:
            with self._archive.open("rb") as file:
                yield iter(lambda: file.read(_PART), b"")
            return
        with subprocess.Popen(["docker", "image", "save", *self.ids], stdout=subprocess.PIPE) as saving:
            assert saving.stdout is not None
            stdout = saving.stdout
            try:
                yield iter(lambda: stdout.read(_PART), b"")
            except BaseException:
                saving.kill()
                raise
        if saving.returncode:
            raise MetalError(f"`docker image save {self.shown}` failed with exit status {saving.returncode}")


def find_images(given: str) -> LocalImages:
    """Find an archive file or an image of the local Docker daemon.

    :raises InputError: there is neither, or the image has no name.
    """
    path = Path(given)
    return _in_archive(given, path) if path_exists(path) else _in_daemon(given)


def _in_archive(given: str, path: Path) -> LocalImages:
    try:
        with tarfile.open(path) as archive:
            manifest, index = (_json(archive, name) for name in ("manifest.json", "index.json"))
            # Engines with the containerd image store use the digest in the index as ID.
            others = {str(entry["digest"]) for entry in (index or {}).get("manifests", [])}
            ids = {
                str(name): frozenset({*_configuration(archive, str(entry["Config"])), *others})
                for entry in manifest or []
                for name in entry["RepoTags"] or []
            }
    except tarfile.TarError, EOFError, zlib.error, LZMAError, KeyError, TypeError, ValueError:
        raise InputError([f"IMAGE = {given}: is not an archive; allowed: a file from `docker save`"]) from None
    if not ids:
        raise InputError([f"IMAGE = {given}: contains no image with a name; allowed: a file from `docker save NAME`"])
    return LocalImages(given, ids, path)


def _configuration(archive: tarfile.TarFile, path: str) -> Iterator[str]:
    """Yield the ID of an image in the classic image store, and the digest of its configuration."""
    yield f"sha256:{PurePath(path).name.removesuffix('.json')}"
    found = _json(archive, path) or {}
    layers = found.get("rootfs", {}).get("diff_ids")
    yield from configuration_digest(found.get("architecture"), found.get("os"), found.get("config"), layers)


def _json(archive: tarfile.TarFile, name: str) -> Any:
    """Return the content of a JSON file in the archive, or None if it does not exist."""
    if name not in archive.getnames():
        return None
    file = archive.extractfile(name)
    return json.load(file) if file is not None else None


def _in_daemon(given: str) -> LocalImages:
    if shutil.which("docker") is None:
        raise InputError(
            [f"IMAGE = {given}: no such file, and this machine has no docker command; allowed: a file, or an image"]
        )
    command = ["docker", "image", "inspect", "--format", "{{json .}}", "--", given]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise InputError([f"IMAGE = {given}: no such file, and no such local image: {done.stderr.strip()}"])
    found = json.loads(done.stdout)
    name = given if ":" in given.rpartition("/")[2] else f"{given}:latest"
    if name not in (found["RepoTags"] or []):
        named = ", ".join(found["RepoTags"] or []) or "none, use `docker tag` first"
        raise InputError([f"IMAGE = {given}: is not the image's name; allowed: {named}"])
    return LocalImages(name, {name: image_ids(found)})
