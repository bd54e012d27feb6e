"""Official releases of programs, each pinned by its SHA-256."""

from __future__ import annotations

import hashlib
import http.client
import platform
import shutil
import subprocess
import tempfile
import urllib.request
import zipfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tools.cache import ToolError, cached, is_cached, say

DOWNLOAD_ERRORS = (OSError, http.client.HTTPException)


@dataclass(frozen=True)
class Release:
    """Archives of one version of a program.

    :ivar url: with `{version}`, and `{platform}` for the maker's name of the platform.
    :ivar archives: that name and the SHA-256, by `platform.system()` and `platform.machine()`.
    :ivar nested: a tar archive has all its files in one directory.
    """

    name: str
    version: str
    url: str
    archives: Mapping[tuple[str, str], tuple[str, str]]
    nested: bool = False

    @property
    def cache_name(self) -> str:
        return f"{self.name}-{self.version}-official"

    def download(self, folder: Path) -> None:
        """Unpack the archive for this machine into the folder.

        :raises OSError, http.client.HTTPException: there is no such archive, or the download failed.
        :raises ToolError: the SHA-256 is wrong.
        """
        machine = (platform.system(), platform.machine())
        if machine not in self.archives:
            raise OSError(f"no checksum is pinned for {' on '.join(machine)}")
        name, sha256 = self.archives[machine]
        unpack_release(self.url.format(version=self.version, platform=name), sha256, folder, nested=self.nested)


def official(release: Release, *, built: str) -> Path | None:
    """Return the program of a release; None if the caller has to build it.

    :param built: pattern of an earlier build in the cache. It stays in use, because hosts already run that file.
    :raises ToolError: the SHA-256 is wrong.
    """
    if is_cached(built) and not is_cached(release.cache_name):
        return None
    try:
        return cached(release.cache_name, release.download) / release.name
    except DOWNLOAD_ERRORS as error:
        say(f"building {release.name} {release.version}, because it cannot be downloaded ({error})")
        return None


def unpack_release(url: str, sha256: str, folder: Path, *, nested: bool) -> None:
    """Download an archive, check it, and unpack it.

    :param nested: leave out the only top directory of a tar archive.
    :raises OSError, http.client.HTTPException: the download failed.
    :raises ToolError: the SHA-256 is wrong.
    """
    with tempfile.TemporaryDirectory(dir=folder) as temporary:
        archive = Path(temporary, "release")
        with urllib.request.urlopen(url, timeout=5) as answer, archive.open("wb") as file:
            say(f"downloading {url}")
            shutil.copyfileobj(answer, file)
        with archive.open("rb") as file:
            seen = hashlib.file_digest(file, "sha256").hexdigest()
        if seen != sha256:
            raise ToolError(
                f"checking {url}",
                seen=f"sha256 {seen}, expected {sha256}",
                next_step="run again. If the sum stays, the release was changed after its publication: do not use it",
            )
        if url.endswith(".zip"):
            _unzip_programs(archive, folder)
        else:
            options = ["--no-same-owner", f"--strip-components={int(nested)}"]
            subprocess.run(["tar", "-xzf", archive, "-C", folder, *options], check=True)


def _unzip_programs(archive: Path, folder: Path) -> None:
    # A new Debian has no `unzip`, and Python does not restore permissions.
    with zipfile.ZipFile(archive) as content:
        for name in content.namelist():
            Path(content.extract(name, folder)).chmod(0o755)
