"""The members of all clusters in a stack's state. No I/O."""

from collections.abc import Mapping
from typing import Any

from metalswarm.features.contract import Member
from metalswarm.features.network.plan import FEATURE as NETWORK
from metalswarm.settings.sections.layout import addresses_of

_SAVED = ("host", "cluster", "access", "network", "host_key")


def member_resources(state: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the values that :func:`members_in` reads. They are encrypted if they come from a secret setting."""
    resources = (state.get("deployment") or {}).get("resources") or ()
    wanted = (one for one in resources if one["type"].endswith((":HostReady", ":ConsulMember")))
    merged = ({**one.get("inputs", {}), **one.get("outputs", {})} for one in wanted)
    return [{key: one[key] for key in _SAVED if key in one} for one in merged if not one.get("pending")]


def members_in(state: Mapping[str, Any]) -> dict[str, Member]:
    """:param state: output of `pulumi stack export`."""
    saved = member_resources(state)
    networks = {one["host"]: NETWORK.stored(one) for one in saved if "cluster" not in one}
    found = {}
    for one in (one for one in saved if "cluster" in one):
        host, address = one["host"], one["access"]["address"]
        addresses, outer = addresses_of(address, networks.get(host)), one["access"].get("outer", "")
        found[host] = Member(one["cluster"], address, addresses, one.get("host_key"), outer)
    return found


def unencrypted_clusters(members: Mapping[str, Member]) -> set[str]:
    """Return the ids of the clusters whose members have no private network."""
    return {one.cluster for one in members.values() if not one.outer}
