"""Joins and departures, as resources report them to the host features."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

from metalswarm.features.contract import Member, MemberChange
from metalswarm.features.network.plan import FEATURE as NETWORK
from metalswarm.runtime.command import saved_state
from metalswarm.runtime.provider.process import process
from metalswarm.settings.sections.layout import addresses_of

__all__ = ["admit_host", "dismiss_host"]

_OF_MEMBERSHIP = ("access", "assignment", "features", "network")
_SAVED = ("host", "cluster", "access", "network", "host_key")


def admit_host(before: dict[str, Any], props: dict[str, Any]) -> None:
    """Call this before `HostReady` contacts its host."""
    from metalswarm.features.service import used_features

    ctx = process.ctx(str(props["owner"]))
    if any(before.get(key) != props.get(key) for key in _OF_MEMBERSHIP):
        for feature in used_features(ctx.fleet.hosts.values()).values():
            if cluster := ctx.fleet.hosts[props["host"]].cluster:
                feature.before_join(ctx, _change(cluster, props))


def dismiss_host(props: dict[str, Any]) -> None:
    """Call this after a `ConsulMember` was deleted, or got another address. A host leaves Consul last."""
    from metalswarm.features.service import used_features

    ctx = process.ctx(str(props["owner"]))
    if process.has_registered():
        for feature in used_features(ctx.fleet.hosts.values()).values():
            feature.after_departure(ctx, _change(props["cluster"], props))


def _change(cluster: str, props: dict[str, Any]) -> MemberChange:
    return MemberChange(cluster, props["host"], partial(_saved_members, str(props["owner"])), process.warn)


def _saved_members(owner: str) -> dict[str, Member]:
    saved = _saved(saved_state.read_state(owner))
    if '"ciphertext"' in json.dumps(saved):
        saved = _saved(saved_state.read_revealed_state(owner))
    networks = {one["host"]: NETWORK.stored(one) for one in saved if "cluster" not in one}
    found = {}
    for one in (one for one in saved if "cluster" in one):
        host, address = one["host"], one["access"]["address"]
        addresses, outer = addresses_of(address, networks.get(host)), one["access"].get("outer", "")
        found[host] = Member(one["cluster"], address, addresses, one.get("host_key"), outer)
    return found


def _saved(state: dict[str, Any]) -> list[dict[str, Any]]:
    resources = (state.get("deployment") or {}).get("resources") or ()
    wanted = (one for one in resources if one["type"].endswith((":HostReady", ":ConsulMember")))
    merged = ({**one.get("inputs", {}), **one.get("outputs", {})} for one in wanted)
    return [{key: one[key] for key in _SAVED if key in one} for one in merged if not one.get("pending")]
