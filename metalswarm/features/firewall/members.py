"""The members in the firewalls of a cluster, while hosts join and leave.

The first host that changes sends the old and the new addresses to all members. The last host that leaves sends only the
new ones. No step waits for an operation that Pulumi may not have started.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.errors import HostError, MetalError
from metalswarm.features.contract import Member
from metalswarm.features.firewall.files import SCRIPT
from metalswarm.features.firewall.spec import NAME, cluster_addresses, within
from metalswarm.host.firewall import observe_filter
from metalswarm.locks import cluster_lock
from metalswarm.parallel import in_parallel
from metalswarm.settings.layout import addresses_of
from metalswarm.settings.spec import Fleet, PowerState
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS


class Members:
    """The joins and departures of one run."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._former: Mapping[str, Member] = {}
        self._is_read = False
        self._leaving: dict[str, Member] = {}
        self._sent: set[str] = set()
        self._admitted: dict[str, MetalError | None] = {}

    def begin(self, fleet: Fleet, read: Callable[[], Mapping[str, Member]]) -> Members:
        """Learn the members in the state, once."""
        with self._guard:
            if not self._is_read:
                self._former, self._is_read = read(), True
                now = {name: (host.cluster, host.access.address) for name, host in fleet.hosts.items()}
                self._leaving = {
                    name: one for name, one in self._former.items() if now.get(name) != (one.cluster, one.address)
                }
        return self

    def admit(self, ctx: Context, cluster: str, host: str, warn: Callable[[str], None]) -> None:
        """Open the firewalls of a cluster to its new hosts, before one of them tests its ports or joins."""
        with _lock(ctx, cluster, host):
            if cluster not in self._admitted:
                try:
                    self._send_all(ctx, cluster, warn, check=True)
                    self._admitted[cluster] = None
                except MetalError as error:
                    self._admitted[cluster] = error
        if failure := self._admitted[cluster]:
            raise failure

    def dismiss(self, ctx: Context, cluster: str, host: str, warn: Callable[[str], None]) -> None:
        """Note that a host no longer needs its former place in a cluster. After the last one, close the firewalls."""
        with self._guard:
            if host not in self._leaving or self._leaving[host].cluster != cluster:
                return
            del self._leaving[host]
            others = [name for name, one in self._leaving.items() if one.cluster == cluster]
        if all((facts := ctx.fleet.facts(name)) and facts.hold for name in others):
            self._send_all(ctx, cluster, warn, check=False)

    def send(self, ctx: Context, ssh: Ssh) -> None:
        """Give a host the addresses that it must admit now. A host without the firewall ignores them."""
        host, fleet = ssh.access.host, ctx.fleet
        with _lock(ctx, f"the host {host}", host):
            with self._guard:
                self._sent.add(host)
                # A host that changes its cluster is in both for a while.
                clusters = {one.cluster for one in (fleet.hosts.get(host), self._leaving.get(host)) if one}
                found = {each for one in self._leaving.values() if one.cluster in clusters for each in one.addresses}
            found.update(*(cluster_addresses(fleet, name) for name in fleet.clusters if name in clusters))
            SCRIPT.run(ssh, "members", stdin="".join(f"{address}\n" for address in sorted(found)))

    def _send_all(self, ctx: Context, cluster: str, warn: Callable[[str], None], *, check: bool) -> None:
        fleet = ctx.fleet
        former = {name for name, one in self._former.items() if one.cluster == cluster}
        wanted = set(fleet.clusters[cluster].hosts if cluster in fleet.clusters else ())
        if not _has_firewall(fleet, former | wanted):
            return
        running = {name for name, host in fleet.hosts.items() if host.power is PowerState.ON}
        with self._guard:
            hosts = sorted((former & (running | self._leaving.keys())) | (wanted & self._sent))

        def visit(host: str) -> str:
            facts = fleet.facts(host)
            if facts is None or facts.given_up:
                return ""
            if facts.hold:
                return "it is on hold\n  next: end the hold, and run `pulumi up`" if former != wanted else ""
            access, saved = ctx.access(host), self._former.get(host)
            access = replace(access, host_key=access.host_key or (saved.host_key if saved else None))
            try:
                ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(LOOK_SECONDS), auth_grace=0)
                if check and host in wanted:
                    check_interface(ctx, ssh)
                self.send(ctx, ssh)
            except HostError as error:
                return f"{error.brief}\n  next: when it answers, run `pulumi up --refresh`" if host in running else ""
            return ""

        for host, why in in_parallel(visit, hosts).items():
            if why:
                warn(f"{host}: its firewall may block new members and admit former ones: {why}")


def _has_firewall(fleet: Fleet, hosts: Iterable[str]) -> bool:
    return any(NAME in fleet.hosts[name].features for name in hosts if name in fleet.hosts)


def check_interface(ctx: Context, ssh: Ssh) -> None:
    """Refuse a host whose address on `swarm.interface` a firewall of its cluster would block."""
    fleet, host = ctx.fleet, ctx.fleet.hosts[ssh.access.host]
    if not (host.cluster and (interface := fleet.clusters[host.cluster].swarm.interface)):
        return
    address = observe_filter(ssh, interface).address
    # `network` or a hook may create the interface later.
    if not address or address in addresses_of(host.access.address, host.network):
        return
    lists = {tuple(one.features[NAME]["members"]) for one in fleet.members(host.cluster) if NAME in one.features}
    if not all(within(address, members) for members in lists):
        raise MetalError(
            "the firewall would block its swarm address, which is not in the configuration",
            host=host.name,
            seen=f"{interface} (swarm.interface) has {address}",
            next_step=f"add the addresses of all hosts on {interface}, or their network, to `firewall.members` in the "
            "stack file",
        )


def _lock(ctx: Context, subject: str, host: str) -> AbstractContextManager[None]:
    return cluster_lock("firewall member", subject, host=host, deadline=ctx.run.deadline(ctx.fleet.deadlines.job))
