"""Entries of hosts in the swarm's node list in Consul. The script of `register.py` writes them."""

from typing import Any

from metalswarm.consul.api import ConsulApi
from metalswarm.consul.kv import delete_keys, read_keys
from metalswarm.consul.register import node_key, old_line_key
from metalswarm.consul.spec import MemberSpec


def is_listed(api: ConsulApi, spec: MemberSpec) -> bool:
    """Return True if the host has an entry, with the new or the old key."""
    return bool(_entries(api, spec))


def replace_old_entry(api: ConsulApi, spec: MemberSpec) -> bool:
    """Remove the entry with the old key when there is a new one. Return False if the new one is missing."""
    entries = _entries(api, spec)
    if node_key(spec) not in entries:
        return False
    if old := entries.get(old_line_key(spec.address)):
        # Consul deletes the entry together with its session.
        api.put(f"session/destroy/{old['Session']}")
    return True


def remove_entry(api: ConsulApi, spec: MemberSpec) -> None:
    """Remove the host from the node list. Succeeds if it has no entry."""
    delete_keys(api, node_key(spec), old_line_key(spec.address))


def _entries(api: ConsulApi, spec: MemberSpec) -> dict[str, Any]:
    """Return the host's entries by key. An entry counts while a session holds it."""
    found = read_keys(api, node_key(spec), old_line_key(spec.address))
    return {entry["Key"]: entry for entry in found if entry.get("Session")}
