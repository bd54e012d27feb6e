"""Programs for the tests of HTTPS: Traefik, lego 4 and 5, and Pebble, an ACME server for tests."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from tools.cache import ROOT, cached
from tools.downloads import from_conda_forge, from_debian
from tools.gobuild import go_program

__all__ = ["LEGO_VERSION", "TRAEFIK_VERSION", "acme_programs", "lego_5", "traefik"]

TRAEFIK_VERSION = "3.7.1"
LEGO_VERSION = "5.6.0"


def traefik() -> Path:
    """Return the program. A missing one is downloaded, about 90 MB."""
    download = partial(from_conda_forge, f"traefik={TRAEFIK_VERSION}", "traefik")
    return cached(f"traefik-{TRAEFIK_VERSION}", download) / "traefik"


def acme_programs() -> Path:
    """Return a directory with `lego`, `pebble` and `pebble-challtestsrv`. Missing ones are downloaded, about 10 MB."""
    return cached("lego-pebble", partial(from_debian, ("lego", "pebble")))


def lego_5() -> Path:
    """Return the program, with the DNS providers `dnsupdate` and `cloudflare`. A missing one is built."""
    tags = "lego_dnslight,lego_dns_dnsupdate,lego_dns_cloudflare"
    return go_program(ROOT / "tools/go/lego", "github.com/go-acme/lego/v5", LEGO_VERSION, tags=tags, trimmed=True)
