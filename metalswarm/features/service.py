"""Calls of the features' hooks when a host of a cluster leaves service, and when it returns."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from importlib import import_module
from typing import Any

from metalswarm.context import Context
from metalswarm.errors import Cancelled, MetalError
from metalswarm.features.contract import Feature, FeatureChange, OnHost
from metalswarm.features.plan import FEATURES
from metalswarm.settings.access import Access
from metalswarm.settings.spec import HostSpec


def used_features(hosts: Iterable[HostSpec]) -> dict[Feature[Any, Any], type[OnHost[Any, Any]]]:
    """Return the features with a key of their own that any of these hosts has."""
    used = {name for host in hosts for name in host.features}
    return {one: import_module(f"{__package__}.{one.name}.host").Host for one in FEATURES if one.name in used}


def leave_service(ctx: Context, access: Access, cluster: str) -> None:
    """Call :meth:`OnHost.before_drain`."""
    for step in _steps(ctx, access, cluster):
        step.before_drain()


def enter_service(ctx: Context, access: Access, cluster: str) -> None:
    """Call :meth:`OnHost.after_return`."""
    for step in _steps(ctx, access, cluster):
        step.after_return()


@contextmanager
def returning_on_failure(ctx: Context, access: Access, cluster: str) -> Iterator[None]:
    """Call :func:`enter_service` if the block fails."""
    try:
        yield
    except Cancelled:
        raise
    except MetalError:
        try:
            enter_service(ctx, access, cluster)
        except MetalError as error:
            ctx.run.progress(f"{access.host}: its features may stay suspended until the next update: {error.brief}")
        raise


def _steps(ctx: Context, access: Access, cluster: str) -> Iterator[OnHost[Any, Any]]:
    """Yield the features that the cluster uses, because a host that leaves has none in the configuration."""
    members = {name: host for name, host in ctx.fleet.hosts.items() if host.cluster == cluster}
    used, facts = used_features(members.values()), ctx.fleet.facts(access.host)
    if not used or ctx.fencing.known(access.host) or (facts and (facts.given_up or facts.hold)):
        return
    for feature, on_host in used.items():
        spec = feature.spec(ctx.fleet, access.host) if access.host in members else None
        yield on_host(ctx, access, FeatureChange(feature, spec, spec))
