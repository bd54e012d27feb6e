"""The members of all clusters in a stack's state. No I/O."""

from collections.abc import Mapping
from typing import Any

from metalswarm.features.contract import Member
from metalswarm.features.network.plan import FEATURE as NETWORK
from metalswarm.settings.sections.layout import addresses_of
from metalswarm.stored.state import State

_SAVED = ("host", "cluster", "access", "network", "host_key")


def member_properties(state: State) -> list[dict[str, Any]]:
    """Return the values that :func:`members_in` reads. They are encrypted if they come from a secret setting."""
    merged = ({**resource.inputs, **resource.outputs} for resource in state.of_kind("HostReady", "ConsulMember"))
    return [{key: values[key] for key in _SAVED if key in values} for values in merged if not values.get("pending")]


def members_in(state: State) -> dict[str, Member]:
    """Return the members by host."""
    saved = member_properties(state)
    networks = {ready["host"]: NETWORK.stored(ready) for ready in saved if "cluster" not in ready}
    members = {}
    for agent in (values for values in saved if "cluster" in values):
        host, address = agent["host"], agent["access"]["address"]
        addresses, outer = addresses_of(address, networks.get(host)), agent["access"].get("outer", "")
        members[host] = Member(agent["cluster"], address, addresses, agent.get("host_key"), outer)
    return members


def unencrypted_clusters(members: Mapping[str, Member]) -> set[str]:
    """Return the ids of the clusters whose members have no private network."""
    return {member.cluster for member in members.values() if not member.outer}
