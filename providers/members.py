"""Joins and departures, as resources report them to the host features."""

from functools import partial
from typing import Any

from metalswarm.features.contract import MemberChange
from metalswarm.runtime.command.state_members import read_members
from metalswarm.runtime.provider.process import process

_OF_MEMBERSHIP = ("access", "assignment", "features", "network")


def admit_host(before: dict[str, Any], props: dict[str, Any]) -> None:
    """Call this before `HostReady` contacts its host, and before a join, which a later run may have to repeat."""
    from metalswarm.features.service import used_features

    ctx = process.ctx(str(props["owner"]))
    features = before.get("features", {}) if "machine_id" in before else None
    if any(before.get(key) != props.get(key) for key in _OF_MEMBERSHIP):
        for feature in used_features(ctx.fleet.hosts.values()).values():
            if cluster := ctx.fleet.hosts[props["host"]].cluster:
                feature.before_join(ctx, _change(cluster, props, features))


def dismiss_host(props: dict[str, Any]) -> None:
    """Call this after a `ConsulMember` was deleted, or got another address. A host leaves Consul last."""
    from metalswarm.features.service import used_features

    ctx = process.ctx(str(props["owner"]))
    if process.has_registered():
        for feature in used_features(ctx.fleet.hosts.values()).values():
            feature.after_departure(ctx, _change(props["cluster"], props))


def _change(cluster: str, props: dict[str, Any], features: dict[str, Any] | None = None) -> MemberChange:
    return MemberChange(cluster, props["host"], partial(read_members, str(props["owner"])), process.warn, features)
