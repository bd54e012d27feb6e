"""Objects and times as Docker's API writes them."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

Entry = Mapping[str, Any]
"""A JSON object."""


def part(entry: Entry, *path: str) -> Entry:
    """Return a nested object. Docker leaves out an empty one, or writes `null`."""
    for key in path:
        entry = entry.get(key) or {}
    return entry


def sortable(time: str | None) -> str:
    """Return a timestamp with nine decimals, because the API cuts trailing zeros; empty without one."""
    whole, _, fraction = (time or "").removesuffix("Z").partition(".")
    return whole and f"{whole}.{fraction:0<9}"


def unix_time(stamp: str) -> int:
    """Convert a time of Swarm, which is always in UTC."""
    return int(datetime.fromisoformat(f"{stamp[:19]}+00:00").timestamp())
