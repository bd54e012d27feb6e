"""The lists with which the hosts of a cluster tell members from strangers, while hosts join and leave."""

from collections.abc import Mapping
from typing import Any

from metalswarm.context import Context
from metalswarm.errors import MetalError, SettingsError
from metalswarm.features.closed_ports import remote
from metalswarm.features.closed_ports.plan import FEATURE
from metalswarm.features.closed_ports.spec import (
    NAME,
    ClosedPorts,
    addresses_in,
    bmc_entries,
    floating_entries,
    member_entries,
)
from metalswarm.features.contract import Member, MemberChange
from metalswarm.features.firewall.spec import within
from metalswarm.features.members import MemberLists
from metalswarm.ssh.session import Ssh


class Members(MemberLists):
    """Joins and departures of one run. A host that misses a list learns new members from its swarm."""

    feature = NAME
    missed = "its closed ports keep the former list of members"

    def __init__(self) -> None:
        super().__init__()
        self._is_new = False
        self._removed: set[str] = set()
        self._postponed: dict[str, str] = {}

    def install(self, ctx: Context, ssh: Ssh, spec: ClosedPorts) -> None:
        with self._sending(ctx, ssh) as leaving:
            remote.install(ctx, ssh, spec, self._entries(ctx, ssh.access.host, leaving))

    def admit_changed(self, ctx: Context, change: MemberChange) -> None:
        """Contact the members only if the cluster gets new addresses, or if a running member gets the feature.

        In the latter case, all members are checked before the first one closes its ports.
        """
        fleet, had = ctx.fleet, change.features
        former = {each for one in self._former.values() if one.cluster == change.cluster for each in one.addresses}
        self._is_new |= had is not None and NAME not in had and change.host in self._former
        floats = had is not None and _floating(had) != _floating(fleet.hosts[change.host].features)
        if self._is_new or floats or addresses_in(fleet, [change.cluster]) - former:
            self.admit(ctx, change.cluster, change.host, ctx.run.progress)

    def resend(self, ctx: Context, cluster: str) -> None:
        self._send_all(ctx, cluster, ctx.run.progress, check=False)

    def depart(self, ctx: Context, cluster: str, host: str) -> None:
        """Dismiss a host that has left Consul, or wait until it has handed over its backups."""
        wanted = ctx.fleet.hosts.get(host)
        with self._guard:
            if not ((wanted and wanted.cluster) or host in self._removed or _is_unaware(ctx, host)):
                self._postponed[host] = cluster
                return
        self.dismiss(ctx, cluster, host, ctx.run.progress)

    def note_removal(self, ctx: Context, host: str) -> None:
        """Note that a host has lost its features, or keeps them because it does not answer."""
        with self._guard:
            self._removed.add(host)
            cluster = self._postponed.pop(host, None)
        if cluster:
            self.dismiss(ctx, cluster, host, ctx.run.progress)

    def _write(self, ctx: Context, ssh: Ssh, cluster: str, leaving: Mapping[str, Member]) -> None:
        remote.send_list(ssh, ctx.fleet.owner, self._entries(ctx, ssh.access.host, leaving))

    def _check(self, ctx: Context, ssh: Ssh) -> None:
        if self._is_new:
            check_sources(ctx, ssh)

    def _also_has_list(self, ctx: Context, host: str) -> bool:
        """Include a host that a failed update has left with closed ports, before it joined Consul."""
        try:
            return ctx.saved_host_key(host) is not None
        except SettingsError:  # without the state, every member seems to join
            return ctx.is_pinned(host)

    def _entries(self, ctx: Context, host: str, leaving: Mapping[str, Member]) -> set[str]:
        fleet = ctx.fleet
        # A host that changes its cluster is in both for a while.
        clusters = {one.cluster for one in (fleet.hosts.get(host), leaving.get(host)) if one}
        theirs = {name: one for name, one in self._former.items() if one.cluster in clusters}
        found = addresses_in(fleet, clusters).union(*(theirs[name].addresses for name in leaving if name in theirs))
        # When such a host returns, Swarm's and Consul's refusals make it stop its containers and its agent.
        unaware = (one for name, one in theirs.items() if _is_unaware(ctx, name))
        former = {f"former {address}" for one in unaware for address in one.addresses - found}
        return member_entries(found) | former | floating_entries(fleet, clusters) | bmc_entries(fleet)


def _floating(features: Mapping[str, Any]) -> str:
    return str(features.get("floating", {}).get("address", ""))


def _is_unaware(ctx: Context, host: str) -> bool:
    facts = ctx.fleet.facts(host)
    return facts is None or facts.given_up or ctx.fencing.known(host) is not None


def check_sources(ctx: Context, ssh: Ssh) -> None:
    """Refuse a host that would be a stranger to its own cluster."""
    fleet, host = ctx.fleet, ctx.fleet.hosts[ssh.access.host]
    spec = FEATURE.spec(fleet, host.name)
    if not (host.cluster and spec and spec.enabled) or spec.has_firewall:
        return
    managers = [fleet.hosts[name].access.address for name in fleet.clusters[host.cluster].managers]
    known = (*addresses_in(fleet, [host.cluster]), *spec.members)
    if others := [one for one in remote.source_addresses(ssh, spec.interface, managers) if not within(one, known)]:
        key = f"clusters.{fleet.clusters[host.cluster].name}.closed_ports.members"
        raise MetalError(
            "the other members would close the cluster's ports to it",
            host=host.name,
            seen=f"it connects to them from {', '.join(others)}, which is not in the inventory",
            next_step=f"set `{key}: [{', '.join((*spec.members, *others))}]` in the stack file",
        )
