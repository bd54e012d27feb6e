"""Settings that confine a container in Docker Compose, and that a Swarm service would silently run without."""

from __future__ import annotations

import re
from collections.abc import Sequence

__all__ = ["RESTRICTIONS", "dropped_restriction", "restricts_bridge"]

RESTRICTIONS = {
    "security_opt": "a service without it; Swarm has `cap_drop`, `read_only` and `user`",
    "blkio_config": "a service without it",
    "storage_opt": "a service without it",
    "cgroup_parent": "`deploy.resources.limits`",
    "cpuset": "`cpus`",
    "memswap_limit": "`mem_limit` alone",
}
"""Keys of a service that have no translation, with what is allowed."""

_TRANSLATED = ("tmpfs", "network_mode")
# Without these values, a container is confined as much or more.
_PERMISSIVE = re.compile(r"\w+[:=]unconfined|label[:=]disable|no-new-privileges[:=]false|-1|host|bridge|default|")
_BRIDGE = "com.docker.network.bridge."


def dropped_restriction(key: str, values: Sequence[str], *, is_translated: bool = True) -> bool:
    """Return True if a key of a service confines it, and would be dropped.

    :param is_translated: False if `docker stack` gets the key itself.
    """
    is_dropped = key in RESTRICTIONS or (key in _TRANSLATED and not is_translated)
    return is_dropped and not all(map(_PERMISSIVE.fullmatch, values))


def restricts_bridge(option: str, value: str) -> bool:
    """Return True if an option of a bridge network limits who reaches its containers, or what they reach."""
    name, value = option.removeprefix(_BRIDGE), str(value).lower()
    if name in ("enable_icc", "enable_ip_masquerade"):
        return value in ("false", "0")
    if name == "host_binding_ipv4":
        return value != "0.0.0.0"  # noqa: S104  (read, not bound)
    return name.startswith("gateway_mode_") and value == "isolated"
