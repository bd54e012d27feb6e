"""Comparison of services with what the last update has deployed."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from metalswarm.actions import Line, Verb, named
from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.digest import digest_with
from metalswarm.compose.volumes import with_volumes
from metalswarm.swarm.spec import NAMESPACE

__all__ = ["describe_drift", "describe_leftovers", "digest_services"]


def digest_services(services: Sequence[Mapping[str, Any]], stacks: Collection[str], seed: bytes) -> dict[str, str]:
    """Return a digest of the settings of each service by its name.

    :param services: as the API lists them.
    :param stacks: Docker stacks whose services count.
    """
    specs = (service["Spec"] for service in services)
    return {
        str(spec["Name"]): digest_with(seed, _settings(spec))
        for spec in specs
        if (spec.get("Labels") or {}).get(NAMESPACE) in stacks
    }


def _settings(spec: Mapping[str, Any]) -> Any:
    """Leave out the counter with which a rebalance or a forced update restarts tasks, and bindings to volumes."""
    template = {key: value for key, value in spec["TaskTemplate"].items() if key != "ForceUpdate"}
    placement = template.get("Placement") or {}
    template["Placement"] = {**placement, "Constraints": [*with_volumes(placement.get("Constraints") or ())]}
    return _bare({**spec, "TaskTemplate": template})


def _bare(value: Any) -> Any:
    """Leave out empty values, because another version of the engine lists others."""
    if isinstance(value, Mapping):
        return {key: bare for key, member in value.items() if (bare := _bare(member))}
    return [_bare(member) for member in value] if isinstance(value, list) else value


def describe_drift(deployed: Mapping[str, str], seen: Mapping[str, str]) -> Iterator[Line]:
    """Describe the services that somebody has changed or removed since the last update.

    :param deployed: digests after the last update.
    :param seen: digests at the last refresh.
    """
    changed = sorted(name for name, digest in deployed.items() if seen.get(name, digest) != digest)
    removed = sorted(deployed.keys() - seen.keys())
    for names, what, verb in ((removed, "removed", Verb.CREATE_SERVICE), (changed, "changed", Verb.UPDATE_SERVICE)):
        if names:
            several = len(names) > 1
            subject = f"{'services' if several else 'service'} {names_in_short(names)}"
            was, them = ("were", "them") if several else ("was", "it")
            text = f"{subject} {was} {what} by hand; the next `pulumi up` restores {them}"
            yield Line(text, named(names, verb), named(names, Verb.OUTAGE))


def describe_leftovers(found: Collection[str], wanted: Collection[str]) -> Iterator[Line]:
    """Describe the services of an earlier update that are back, as after the restore of a swarm.

    :param wanted: services of the files.
    """
    for name in sorted({*found} - {*wanted}):
        text = f"service {name} is left from an earlier update, and is removed unless the files have it"
        yield Line(text, may=named([name], Verb.REMOVE_SERVICE, Verb.OUTAGE))
    for name in sorted({*found} & {*wanted}):
        text = f"service {name} is left from an earlier update, and may restart"
        yield Line(text, may=named([name], Verb.UPDATE_SERVICE, Verb.OUTAGE))
