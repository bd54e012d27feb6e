"""The official build of Docker Compose, for machines without one."""

import hashlib
import platform
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx
import typer

from metalswarm.compose.projects.program import downloaded_compose, find_compose
from metalswarm.errors import MetalError

VERSION = "5.5.1"
_URL = f"https://github.com/docker/compose/releases/download/v{VERSION}/docker-compose-{{}}"
# Docker's name of the platform and the SHA-256, by `platform.system()` and `platform.machine()`.
_BUILDS = {
    ("Linux", "x86_64"): ("linux-x86_64", "db1889184726840f75c4f9c001048430d4f25b3be3cb084d3ddd762bc0aed576"),
    ("Linux", "aarch64"): ("linux-aarch64", "732e3a84c1a0f67256ce80bc2598a24546b10ca05f9faa97efceb1171ece2ef7"),
    ("Darwin", "x86_64"): ("darwin-x86_64", "a264d61e824bf08a78867e59cdf32eb09f0aee9ecdf9f6ebfa43f76dc52880f1"),
    ("Darwin", "arm64"): ("darwin-aarch64", "998735c9b6fe68a4f05895e6ea73d71ad06f9fc7046383ad89e47346781b6af5"),
}
_SILENCE_SECONDS, _SECONDS = 10, 600
_INSTALL = "install Docker Compose 2.26 or newer, as https://docs.docker.com/compose/install/ explains"


def provide_compose() -> None:
    """Download Docker Compose if this machine has none. Not every stack needs it, so a failure stops nothing."""
    if find_compose() is None:
        typer.echo(f"downloading Docker Compose {VERSION}", err=True)
        try:
            install_compose()
        except MetalError as error:
            typer.echo(f"{error}\nCompose files that need it are refused until then.", err=True)


def install_compose() -> None:
    """Put the program where :func:`find_compose` looks last.

    :raises MetalError: it cannot be downloaded, or is not the pinned file.
    """
    machine, target = (platform.system(), platform.machine()), downloaded_compose()
    if machine not in _BUILDS:
        raise MetalError(f"no download of Docker Compose is known for {' on '.join(machine)}", next_step=_INSTALL)
    name, sha256 = _BUILDS[machine]
    url = _URL.format(name)
    try:
        target.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=target.parent) as directory:
            draft = Path(directory, target.name)
            if (seen := _download(url, draft)) != sha256:
                raise MetalError(
                    f"{url} is not the file that Docker has published",
                    seen=f"sha256 {seen}, expected {sha256}",
                    next_step=_INSTALL,
                )
            draft.chmod(0o755)
            draft.replace(target)
    except (OSError, httpx.HTTPError) as error:
        raise MetalError(f"could not download {url}", seen=str(error), next_step=_INSTALL) from None
    find_compose.cache_clear()


def _download(url: str, file: Path) -> str:
    """Return the SHA-256 of the new file."""
    digest, end = hashlib.sha256(), time.monotonic() + _SECONDS
    with httpx.stream("GET", url, follow_redirects=True, timeout=_SILENCE_SECONDS) as answer, file.open("wb") as opened:
        for chunk in answer.raise_for_status().iter_bytes():
            if time.monotonic() > end:
                raise TimeoutError(f"it has not finished after {_SECONDS // 60} minutes")
            digest.update(chunk)
            opened.write(chunk)
    return digest.hexdigest()
