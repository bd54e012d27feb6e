"""Values that providers read from the inputs and outputs of their resources."""

from dataclasses import replace
from typing import Any

from metalswarm.runtime.provider.process import process
from metalswarm.settings.access import Access
from metalswarm.settings.codec import decode, encode


def pinned_access(props: dict[str, Any]) -> Access:
    """Return how to connect to the host: as the inventory says now, also for a resource of an earlier update.

    Without a host key in the inventory, the one that `HostReady` saw is used.
    """
    access = decode(Access, props["access"])
    ctx = process.ctx(str(props["owner"]))
    facts = None if ctx.is_replaced(access.host) else ctx.fleet.facts(access.host)
    access = access.routed_as(facts.access) if facts else access
    if facts and (facts.access.own_address, facts.access.port) == (access.own_address, access.port):
        key = facts.access.host_key or access.host_key
        access = replace(facts.access, address=access.address, outer=access.outer, host_key=key)
    return replace(access, host_key=access.host_key or str(props.get("host_key") or "") or None)


def spec_of[T](kind: type[T], props: dict[str, Any]) -> T:
    """Read a spec from the inputs or outputs of its resource."""
    return decode(kind, {**props, "access": encode(pinned_access(props))})


def incarnation_of(props: dict[str, Any]) -> str:
    """Return the incarnation in the id of the resource below, which has it from `BootDevice`. Empty without one."""
    return str(props.get("parent_id", "")).partition("/")[2].partition("/")[0]
