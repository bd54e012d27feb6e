"""Metalswarm as a package, built from the checkout without a network."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[1]
_PROGRAM = ("components", "lab", "metalswarm", "providers", "pyproject.toml", "schema", "tools")
_PAGES = ("CHANGELOG.md", "CONTRIBUTING.md", "README.md", "SECURITY.md")
_MANUAL = (*_PAGES, "LICENSE", "Pulumi.dev.yaml", "docs", "examples", "stacks")


def copy_sources(folder: Path) -> Path:
    """Copy what a checkout has to a folder of its own, because a build writes beside its sources."""
    folder.mkdir(exist_ok=True)
    for name in (*_PROGRAM, *_MANUAL):
        source = CHECKOUT / name
        if source.is_dir():
            shutil.copytree(source, folder / name, symlinks=True, ignore=shutil.ignore_patterns("__pycache__"))
        else:
            shutil.copy2(source, folder / name)
    return folder


def build(kind: str, sources: Path, *, version: str = "1000.0") -> Path:
    """Build the `wheel` or the `sdist` of a folder with sources, and return the file.

    :param version: what git says where there is a repository.
    """
    script = f"from setuptools import build_meta; print(build_meta.build_{kind}('dist'))"
    done = subprocess.run(
        [sys.executable, "-c", script],
        cwd=sources,
        env={**os.environ, "SETUPTOOLS_SCM_PRETEND_VERSION": version},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    assert done.returncode == 0, done.stdout
    return sources / "dist" / done.stdout.splitlines()[-1]


def make_environment(folder: Path, wheel: Path) -> None:
    """Make a Python environment with the package, and with the dependencies that this test run has."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder], check=True)
    (packages,) = folder.glob("lib/python*/site-packages")
    # Python does not follow .pth files in that folder, so it does not find the checkout.
    (packages / "dependencies.pth").write_text(f"{sysconfig.get_path('purelib')}\n")
    install(wheel, folder)


def install(wheel: Path, environment: Path) -> None:
    """Install the package into an environment, instead of another version."""
    pip = [sys.executable, "-m", "pip", "--python", str(environment), "install", "--no-deps", "--no-index", "--quiet"]
    subprocess.run([*pip, str(wheel)], check=True)
