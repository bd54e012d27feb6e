"""conda-forge's ntfy server, for the tests of notifications."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from tools.cache import cached
from tools.downloads import from_conda_forge

__all__ = ["ntfy"]

_VERSION = "2.21.0"


def ntfy() -> Path:
    """Return the program. A missing one is downloaded, about 13 MB."""
    return cached(f"ntfy-{_VERSION}", partial(from_conda_forge, f"ntfy={_VERSION}", "ntfy")) / "ntfy"
