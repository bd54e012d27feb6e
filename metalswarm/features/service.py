"""Calls of the features' hooks when a host of a cluster leaves service, and when it returns."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from importlib import import_module
from typing import Any

from metalswarm.context import Context
from metalswarm.errors import Cancelled, MetalError
from metalswarm.features.contract import Feature, FeatureChange, OnHost
from metalswarm.features.demotion import Postponed
from metalswarm.features.plan import FEATURES
from metalswarm.settings.access import Access
from metalswarm.settings.spec import HostSpec


def used_features(hosts: Iterable[HostSpec]) -> dict[Feature[Any, Any], type[OnHost[Any, Any]]]:
    """Return the features with a key of their own that any of these hosts has."""
    return _named_features({name for host in hosts for name in host.features})


def _named_features(used: set[str]) -> dict[Feature[Any, Any], type[OnHost[Any, Any]]]:
    return {one: import_module(f"{__package__}.{one.name}.host").Host for one in FEATURES if one.name in used}


def leave_service(ctx: Context, access: Access, cluster: str) -> None:
    """Call :meth:`OnHost.before_drain`."""
    for step in _steps(ctx, access, cluster):
        step.before_drain()


def enter_service(ctx: Context, access: Access, cluster: str) -> None:
    """Call :meth:`OnHost.after_return`."""
    for step in _steps(ctx, access, cluster):
        step.after_return()


def finish_demotion(ctx: Context, access: Access, cluster: str) -> None:
    """Call :meth:`OnHost.after_demotion` for a host that was a manager, unless it is to be one again."""
    wanted = ctx.fleet.hosts.get(access.host)
    if wanted and wanted.is_manager:
        return
    used = {name for host in ctx.fleet.hosts.values() if host.cluster == cluster for name in host.features}
    used.update(ctx.shared(Postponed).get(access.host, ()))
    if not used or _is_off_limits(ctx, access.host):
        return
    for feature, on_host in _named_features(used).items():
        spec = feature.spec(ctx.fleet, access.host) if wanted else None
        on_host(ctx, access, FeatureChange(feature, spec, spec)).after_demotion()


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
    used = used_features(members.values())
    if not used or _is_off_limits(ctx, access.host):
        return
    for feature, on_host in used.items():
        spec = feature.spec(ctx.fleet, access.host) if access.host in members else None
        yield on_host(ctx, access, FeatureChange(feature, spec, spec))


def _is_off_limits(ctx: Context, host: str) -> bool:
    facts = ctx.fleet.facts(host)
    return bool(ctx.fencing.known(host) or (facts and (facts.given_up or facts.hold)))
