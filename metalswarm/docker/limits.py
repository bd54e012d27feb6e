"""The limits for logs and open files that every managed engine gets. No I/O."""

from collections.abc import Mapping
from typing import Any

# Those of the driver `local`. Source: Docker's manual, "Local file logging driver".
_ROTATION = {"max-size": "20m", "max-file": "5"}
# containerd 2, which comes with Docker Engine 29, allows only 1024.
_OPEN_FILES = {"nofile": {"Name": "nofile", "Soft": 1048576, "Hard": 1048576}}


def with_limits(daemon: Mapping[str, Any]) -> dict[str, Any]:
    """Add the limits to the user's keys for daemon.json. The user's values win, and an empty map turns a limit off."""
    limited = {**daemon, "default-ulimits": _completed(daemon.get("default-ulimits"), _OPEN_FILES)}
    driver, options = daemon.get("log-driver"), daemon.get("log-opts")
    if driver is None and options is None:
        limited["log-driver"] = "local"
    # Options without a driver are meant for Docker's default, `json-file`. Other drivers may refuse them, or ours.
    elif driver in (None, "json-file") and not (isinstance(options, Mapping) and "max-size" in options):
        limited["log-opts"] = _completed(options, _ROTATION)
    return limited


def _completed(given: Any, defaults: Mapping[str, Any]) -> Any:
    if given is None:
        return dict(defaults)
    return {**defaults, **given} if given and isinstance(given, Mapping) else given
