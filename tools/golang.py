"""Go for a build: the one on PATH if it is new enough, else the official release, else conda-forge's."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

from tools.cache import SHARED, made_once, say
from tools.downloads import install_from_conda_forge
from tools.releases import DOWNLOAD_ERRORS, Release

# The sums are from versions.json of github.com/docker-library/golang.
RELEASE = Release(
    "go",
    "1.27.5",
    "https://dl.google.com/go/go{version}.{platform}.tar.gz",
    {
        ("Linux", "x86_64"): ("linux-amd64", "174b28eaedab04ef98bf14ee72d24122d14f66fcde618c76028b61d9f88fff91"),
        ("Linux", "aarch64"): ("linux-arm64", "6646f0fca41f88090aef3ebbfc2b93a80b33c329f16f8a140302809eea0ebbdb"),
        ("Darwin", "x86_64"): ("darwin-amd64", "830cfc7aa9cac957f03908131bee2a0e0e5d5b22f1596e2b5dcdd8740e1ee597"),
        ("Darwin", "arm64"): ("darwin-arm64", "fc3e42ad253316ca380b8c79650e5949a2070035240bcba14020400eef19d2b0"),
    },
    nested=True,
)


def go_variables(module: Path) -> dict[str, str]:
    """Return the environment variables with which the command `go` can build a module. A missing Go is downloaded.

    :param module: folder with go.mod.
    :raises ToolError: there is no Go, and none could be downloaded.
    """
    variables = {}
    if not _is_on_path(needed_version(module)):
        root = _downloaded()
        variables = {
            "PATH": f"{root / 'bin'}{os.pathsep}{os.environ.get('PATH', os.defpath)}",
            # The user's settings of these two belong to another Go.
            "GOROOT": str(root),
            # conda-forge can be some releases behind go.mod. Go then fetches and verifies the newer one.
            "GOTOOLCHAIN": "auto",
            # conda-forge's build has no default C compiler.
            "CC": os.environ.get("CC") or "cc",
        }
    if not os.access(os.path.expanduser("~"), os.W_OK):
        # Go keeps its files there.
        variables |= {"GOCACHE": str(SHARED / "go" / "build"), "GOMODCACHE": str(SHARED / "go" / "modules")}
    return variables


def needed_version(module: Path) -> str:
    """Return the oldest Go that the module's go.mod allows."""
    return str(re.findall(r"^go (\S+)", (module / "go.mod").read_text(encoding="utf-8"), re.MULTILINE)[0])


def is_at_least(version: str, needed: str) -> bool:
    """Compare two versions like `1.25.11`. Any other text, such as a release candidate, is too old."""
    if not re.fullmatch(r"\d+(\.\d+)+", version):
        return False
    return [*map(int, version.split("."))] >= [*map(int, needed.split("."))]


def _is_on_path(needed: str) -> bool:
    """Check whether the Go on PATH is new enough, and write the reason if it is not."""
    go = shutil.which("go")
    if go is None:
        return False
    try:
        # With `local`, Go reports its own version instead of downloading another one.
        environment = {**os.environ, "GOTOOLCHAIN": "local"}
        output = subprocess.run([go, "version"], env=environment, capture_output=True, text=True, timeout=60).stdout
    except (OSError, subprocess.TimeoutExpired) as error:
        say(f"{go}: {error}; not used")
        return False
    match = re.match(r"go version go([\w.]+)", output)
    version = match[1] if match else "unknown"
    if not is_at_least(version, needed):
        say(f"{go}: version {version}, but the build needs {needed} or newer; not used")
        return False
    return True


def _downloaded() -> Path:
    """Return the GOROOT in the user's cache."""
    return made_once(SHARED / f"go-for-{RELEASE.version}", _download) / "go"


def _download(folder: Path) -> None:
    root = folder / "go"
    root.mkdir()
    try:
        RELEASE.download(root)
    except DOWNLOAD_ERRORS as error:
        say(f"getting Go from conda-forge, because Go {RELEASE.version} cannot be downloaded ({error})")
        root.rmdir()
        # This package also has its GOROOT in `go`, and needs no C library.
        install_from_conda_forge("go-nocgo>=1.26", folder)
