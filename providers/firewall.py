"""Joins and departures, as resources report them to the firewalls. Stacks without `firewall` do nothing here."""

from __future__ import annotations

import json
from functools import partial
from typing import TYPE_CHECKING, Any

from metalswarm.features.firewall.spec import addresses_of
from metalswarm.features.network.plan import FEATURE as NETWORK
from metalswarm.runtime.command import saved_state
from metalswarm.runtime.provider.process import process

if TYPE_CHECKING:
    from metalswarm.context import Context
    from metalswarm.features.firewall.members import Member, Members

__all__ = ["admit_host", "dismiss_host"]

_OF_MEMBERSHIP = ("access", "assignment", "features", "network")
_SAVED = ("host", "cluster", "access", "network", "host_key")


def admit_host(ctx: Context, before: dict[str, Any], props: dict[str, Any]) -> None:
    """Call this before `HostReady` contacts its host."""
    if (members := _members(ctx)) and any(before.get(key) != props.get(key) for key in _OF_MEMBERSHIP):
        host = ctx.fleet.hosts[props["host"]]
        if host.cluster:
            members.admit(ctx, host.cluster, host.name, process.warn)


def dismiss_host(props: dict[str, Any]) -> None:
    """Call this after a `ConsulMember` was deleted, or got another address. A host leaves Consul last."""
    ctx = process.ctx(str(props["owner"]))
    if process.has_registered() and (members := _members(ctx)):
        members.dismiss(ctx, props["cluster"], props["host"], process.warn)


def _members(ctx: Context) -> Members | None:
    from metalswarm.features.firewall.members import Members, has_firewall

    if not has_firewall(ctx.fleet, ctx.fleet.hosts):
        return None
    members = ctx.shared(Members)
    members.begin(ctx.fleet, partial(_saved_members, ctx.fleet.owner))
    return members


def _saved_members(owner: str) -> dict[str, Member]:
    from metalswarm.features.firewall.members import Member

    saved = _saved(saved_state.read_state(owner))
    if '"ciphertext"' in json.dumps(saved):
        saved = _saved(saved_state.read_revealed_state(owner))
    networks = {one["host"]: NETWORK.stored(one) for one in saved if "cluster" not in one}
    found = {}
    for one in (one for one in saved if "cluster" in one):
        host, address = one["host"], one["access"]["address"]
        found[host] = Member(one["cluster"], address, addresses_of(address, networks.get(host)), one.get("host_key"))
    return found


def _saved(state: dict[str, Any]) -> list[dict[str, Any]]:
    resources = (state.get("deployment") or {}).get("resources") or ()
    wanted = (one for one in resources if one["type"].endswith((":HostReady", ":ConsulMember")))
    merged = ({**one.get("inputs", {}), **one.get("outputs", {})} for one in wanted)
    return [{key: one[key] for key in _SAVED if key in one} for one in merged if not one.get("pending")]
