"""Programs for the tests of HTTPS: conda-forge's Traefik, and Debian's lego and Pebble, an ACME server for tests."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from tools.cache import cached
from tools.downloads import from_conda_forge, from_debian

__all__ = ["TRAEFIK_VERSION", "acme_programs", "traefik"]

TRAEFIK_VERSION = "3.7.1"


def traefik() -> Path:
    """Return the program. A missing one is downloaded, about 90 MB."""
    download = partial(from_conda_forge, f"traefik={TRAEFIK_VERSION}", "traefik")
    return cached(f"traefik-{TRAEFIK_VERSION}", download) / "traefik"


def acme_programs() -> Path:
    """Return a directory with `lego`, `pebble` and `pebble-challtestsrv`. Missing ones are downloaded, about 10 MB."""
    return cached("lego-pebble", partial(from_debian, ("lego", "pebble")))
