"""Settings that confine or equip a container in Docker Compose, and that a Swarm service would silently run without."""

import re
from collections.abc import Sequence

RESTRICTIONS = {
    "security_opt": "a service without it; Swarm has `cap_drop`, `read_only` and `user`",
    "blkio_config": "a service without it",
    "storage_opt": "a service without it",
    "cgroup_parent": "`deploy.resources.limits`",
    "cpuset": "`cpus`",
    "memswap_limit": "`mem_limit` alone",
}
"""Keys of a service that have no translation, with what is allowed."""

NEEDS = {
    "privileged": "`cap_add` with the capabilities that it needs",
    **dict.fromkeys(("devices", "device_cgroup_rules"), "a service without devices"),
    "gpus": "generic_resources in `deploy.resources.reservations`",
    "group_add": "a group in `user`, like 1000:44",
    "ipc": "`shm_size` for more shared memory",
    **dict.fromkeys(("cgroup", "pid", "userns_mode", "uts"), "a namespace of its own"),
    "runtime": "`default-runtime` in `docker.daemon` of a pool",
    **dict.fromkeys(("post_start", "pre_stop"), "a step in `entrypoint`"),
    "volumes_from": "the same named volume in both services",
}
"""The same for keys without which a service would not do its work."""

FIXED_ADDRESSES = ("ipv4_address", "ipv6_address")

_TRANSLATED, _TRANSLATED_NEEDS = ("tmpfs", "network_mode"), ("network_mode", "shm_size")
# Swarm gives each container what these values ask for.
_USUAL = ("", "false", "private", "shareable", "runc", "bridge", "default")
# Without these values, a container is confined as much or more.
_PERMISSIVE = re.compile(r"\w+[:=]unconfined|label[:=]disable|no-new-privileges[:=]false|-1|host|bridge|default|")
_BRIDGE = "com.docker.network.bridge."


def dropped_restriction(key: str, values: Sequence[str], *, is_translated: bool = True) -> bool:
    """Return True if a key of a service confines it, and would be dropped.

    :param is_translated: False if `docker stack` gets the key itself.
    """
    is_dropped = key in RESTRICTIONS or (key in _TRANSLATED and not is_translated)
    return is_dropped and not all(map(_PERMISSIVE.fullmatch, values))


def dropped_need(key: str, values: Sequence[str], *, is_translated: bool = True) -> bool:
    """Do the same for a key that gives a service more than the usual."""
    is_dropped = key in NEEDS or (key in _TRANSLATED_NEEDS and not is_translated)
    return is_dropped and any(value.lower() not in _USUAL for value in values)


def restricts_bridge(option: str, value: str) -> bool:
    """Return True if an option of a bridge network limits who reaches its containers, or what they reach."""
    name, value = option.removeprefix(_BRIDGE), str(value).lower()
    if name in ("enable_icc", "enable_ip_masquerade"):
        return value in ("false", "0")
    if name == "host_binding_ipv4":
        return value != "0.0.0.0"  # noqa: S104  (read, not bound)
    return name.startswith("gateway_mode_") and value == "isolated"
