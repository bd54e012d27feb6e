"""The driver and its options, which Docker reads only when it creates a volume on a host."""

from collections.abc import Iterator, Mapping
from typing import Any

DRIVERS = "drivers"
"""Key of a stack's plan. It has a digest of :func:`driver_of` for each volume that is not plainly local."""


def driver_of(volume: Mapping[str, Any]) -> list[Any]:
    """Return an empty list for the local driver without options."""
    driver = [volume.get("driver") or "local", volume.get("driver_opts") or {}]
    return [] if driver == ["local", {}] else driver


def ignored_drivers(last: Mapping[str, Mapping[str, Any]], now: Mapping[str, Mapping[str, Any]]) -> Iterator[str]:
    """Yield a refusal for each volume that would be different storage on the hosts that have it, and on the others.

    :param last, now: plans by stack.
    """
    for stack in sorted(last.keys() & now.keys()):
        was, will = last[stack], now[stack]
        # The guard of the bindings decides about a volume that was plainly local.
        for name, driver in was.get(DRIVERS, {}).items():
            if name in was["volumes"] and name in will.get("volumes", ()) and will.get(DRIVERS, {}).get(name) != driver:
                yield (
                    f"volume {name} has a new `driver` or `driver_opts`, but the hosts that have it would keep the old "
                    "ones, so its tasks would not all use the same storage\n"
                    f"  next: undo that edit, or give the volume a new name in the Compose file, like `name: {name}-2`"
                )
