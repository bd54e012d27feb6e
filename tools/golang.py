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
    "1.26.7",
    "https://dl.google.com/go/go{version}.{platform}.tar.gz",
    {
        ("Linux", "x86_64"): ("linux-amd64", "ffb5f8de10c62550dfddab66b36b57030721e0a44a3218e9e1181d7b59f121ca"),
        ("Linux", "aarch64"): ("linux-arm64", "5a4ec883379d51ee9ce1040d5e87f8d35e20387574dd8c947feb01eabc3c1b37"),
        ("Darwin", "x86_64"): ("darwin-amd64", "92e8b34bff3c89ab16404c595669ac8cb004cc2f676dcbd1f5b87a6b8def3b47"),
        ("Darwin", "arm64"): ("darwin-arm64", "020a1e8224811be75163e920bc77e0926a1390a6aeea19bdcf23f74b9d749f6d"),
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
            # conda-forge can be some patch releases behind go.mod. Go then fetches and verifies the newer one.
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
        install_from_conda_forge(f"go-nocgo={RELEASE.version.rpartition('.')[0]}", folder)
