"""Installation of packages without root. For Python it uses uv, which takes seconds where pip takes a minute."""

from __future__ import annotations

import ast
import hashlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path

from tools.cache import CACHE, ROOT, SHARED, ToolError, made_once, usable

__all__ = ["LOCK", "install_packages", "run", "unpack_from_debian", "uv_settings"]

LOCK = ROOT / "requirements.lock"

# Settings of pip that name a source of packages or the way to it; uv's variable, and what separates its values.
_SOURCES = {
    "index-url": ("UV_DEFAULT_INDEX", ""),
    "extra-index-url": ("UV_INDEX", " "),
    "find-links": ("UV_FIND_LINKS", ","),
    "trusted-host": ("UV_INSECURE_HOST", " "),
    "proxy": ("ALL_PROXY", ""),
    "cert": ("SSL_CERT_FILE", ""),
    "client-cert": ("SSL_CLIENT_CERT", ""),
}
_TRUE = ("y", "yes", "t", "true", "on", "1")


def install_packages(python: Path, *options: str) -> None:
    """Install packages into the environment of `python`.

    :param options: options of `pip install`.
    :raises ToolError: it failed; with the end of the output.
    """
    command, variables = _uv()
    run([*command, "--python", str(python), *options], variables)


@cache
def _uv() -> tuple[list[str], dict[str, str]]:
    """Return the command that installs packages, and its environment variables."""
    # Earlier versions kept the packages in the checkout.
    store = usable((CACHE if (CACHE / "python").exists() else SHARED) / "python")
    pinned = re.search(r"^uv==(?:.*\\\n)*.*\n", LOCK.read_text(), re.MULTILINE)
    assert pinned
    key = hashlib.sha256(f"{pinned[0]}{sys.version}{os.path.realpath(sys.executable)}".encode()).hexdigest()[:12]
    programs = made_once(store / f"uv-{key}", lambda draft: _install_uv(draft, pinned[0])) / "bin"
    variables, options = uv_settings(run([programs / "python", "-m", "pip", "config", "list"]))
    return [f"{programs}/uv", "pip", "install", "--quiet", f"--cache-dir={store}/packages", *options], variables


def uv_settings(listing: str) -> tuple[dict[str, str], list[str]]:
    """Translate pip's settings for uv, which does not read them. Return environment variables and options.

    :param listing: output of `pip config list`.
    """
    found = {}
    for section in ("global", "install", ":env:"):
        for name, value in re.findall(rf"^{section}\.([\w-]+)=(.*)$", listing, re.MULTILINE):
            found[name] = ast.literal_eval(value)
    # The lock file has the sum of each package, so it may come from any source, as with pip.
    variables = {"UV_INDEX_STRATEGY": "unsafe-best-match"}
    for name, (variable, separator) in _SOURCES.items():
        if name in found:
            variables[variable] = separator.join(found[name].split()) if separator else found[name]
    return variables, ["--no-index"] if found.get("no-index", "0").lower() in _TRUE else []


def _install_uv(folder: Path, pinned: str) -> None:
    """Install uv with pip.

    :param pinned: its lines of the lock file.
    """
    run([sys.executable, "-m", "venv", folder])
    requirement = folder / "uv.txt"
    requirement.write_text(pinned)
    pip = [f"{folder}/bin/python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-input"]
    run([*pip, "--require-hashes", "--requirement", requirement])


def unpack_from_debian(packages: Sequence[str], directory: str, folder: Path) -> None:
    """Put the files that the distribution's packages have in `directory` into the folder. Needs no root."""
    work = folder / "apt"
    (work / "partial").mkdir(parents=True)
    # With its own lists, apt needs no lock of the system.
    apt = ["apt-get", "-qq", f"-oDir::State::Lists={work}", f"-oDir::Cache={work}"]
    run([*apt, "update"])
    run(["env", f"--chdir={work}", *apt, "download", *packages])
    for package in work.glob("*.deb"):
        run(["dpkg-deb", "--extract", package, work / "files"])
    shutil.copytree(work / "files" / directory, folder, dirs_exist_ok=True)
    shutil.rmtree(work)


def run(
    command: Sequence[str | Path],
    settings: Mapping[str, str] | None = None,
    *,
    next_step: str = "correct what the last lines name, or free disk space, then run again",
) -> str:
    """Run a command and return its output.

    :param settings: more environment variables.
    :param next_step: advice after a failure.
    :raises ToolError: it failed; with the end of its output.
    """
    done = subprocess.run(
        command,
        env={**os.environ, **(settings or {}), "DEBIAN_FRONTEND": "noninteractive"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    if done.returncode:
        if "python3-venv" in done.stdout:
            next_step = f"`sudo apt-get install --yes python3.{sys.version_info.minor}-venv`"
        raise ToolError(
            " ".join(map(str, command[:4])),
            seen="\n    ".join(done.stdout.splitlines()[-20:]),
            next_step=next_step,
        )
    return done.stdout
