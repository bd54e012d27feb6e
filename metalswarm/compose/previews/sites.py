"""The domains of a Docker stack in its plan, and the words of a preview for a release that interrupts them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.services.routes import service_labels, split_list
from metalswarm.compose.services.stages import Dependencies
from metalswarm.compose.services.volumes import consumers_in, exclusive_mounts, is_pin, mounts_in
from metalswarm.model.labels import CERTIFICATES, SHARED
lazy from metalswarm.compose.source import Source

_KEY = "sites"


@dataclass(frozen=True)
class Site:
    """A service with domains.

    :ivar needs: the services that it depends on, directly or through others.
    :ivar unshared: the volumes whose missing label alone denies it safe updates.
    """

    domains: Sequence[str]
    needs: Sequence[str] = ()
    unshared: Sequence[str] = ()

    @property
    def advice(self) -> str:
        """A sentence to append to a line; empty if the label would not help."""
        if not self.unshared:
            return ""
        volumes = f"volume{'s' if len(self.unshared) > 1 else ''} {', '.join(self.unshared)}"
        return (
            f". If two versions may use {volumes} at once, as with uploads but not with a database, give "
            f'{"them" if len(self.unshared) > 1 else "it"} the label `{SHARED}: "true"`'
        )


def plan_sites(source: Source, normal: Mapping[str, Any]) -> dict[str, Any]:
    """Return the part of a stack's plan that :func:`sites_in` reads. No preview compares it with an earlier one."""
    sites, dependencies = {}, Dependencies.of(source, normal)
    for service, consumer in zip(
        (normal.get("services") or {}).values(), consumers_in(source.name, normal), strict=True
    ):
        if not (domains := split_list(service_labels(service).get(CERTIFICATES, ""))):
            continue
        mounts = exclusive_mounts(mounts_in(source.name, normal, service))
        takes_label = all(mount.kind == "volume" and mount.source for mount in mounts)
        label_helps = source.safe_updates and takes_label and not any(map(is_pin, consumer.written))
        sites[consumer.name] = {
            "domains": [source.masked(domain) for domain in domains],
            "needs": sorted(dependencies.needed_by([consumer.name])),
            "unshared": sorted({source.masked(mount.source) for mount in mounts if label_helps}),
        }
    return {_KEY: sites} if sites else {}


def sites_in(plans: Mapping[str, Mapping[str, Any]]) -> dict[str, Site]:
    """Return the services with domains by name."""
    return {name: Site(**fields) for plan in plans.values() for name, fields in plan.get(_KEY, {}).items()}


def describe_outage(service: str, sites: Mapping[str, Site]) -> str:
    """Return what to append to the line about a service that stops; empty if no domain needs the service."""
    if site := sites.get(service):
        return f", which interrupts {names_in_short(site.domains)}"
    domains = sorted({domain for site in sites.values() if service in site.needs for domain in site.domains})
    return f", which may interrupt {names_in_short(domains)}" if domains else ""


def describe_removal(services: Sequence[str], before: Mapping[str, Site], after: Mapping[str, Site]) -> str:
    """Return what to append to the line about removed services. A successor, as after a rename, has to start first."""
    staying = before.keys() & after.keys()
    kept = {domain for name in staying for domain in before[name].domains if domain in after[name].domains}
    domains = sorted({domain for name in services if name in before for domain in before[name].domains} - kept)
    return f", which interrupts {names_in_short(domains)}" if domains else ""
