"""Calls of the features' hooks when a host of a cluster leaves service, and when it returns."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from typing import Any

from metalswarm.context import Context
from metalswarm.errors import Cancelled, MetalError
from metalswarm.features.contract import FeatureChange, OnHost
from metalswarm.features.plan import FEATURES
from metalswarm.settings.access import Access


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
    used, facts = {name for host in members.values() for name in host.features}, ctx.fleet.facts(access.host)
    if not used or ctx.fencing.known(access.host) or (facts and (facts.given_up or facts.hold)):
        return
    for feature in (feature for feature in FEATURES if feature.name in used):
        spec = feature.spec(ctx.fleet, access.host) if access.host in members else None
        yield import_module(f"{__package__}.{feature.name}.host").Host(ctx, access, FeatureChange(feature, spec, spec))
