"""A feature with which each host of a cluster knows the other members, while hosts join and leave.

The first host that changes sends the old and the new members to all hosts. The last host that leaves sends only the
new ones. No step waits for an operation that Pulumi may not have started.
"""

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from typing import ClassVar, Self

from metalswarm.context import Context
from metalswarm.errors import HostError, MetalError
from metalswarm.features.contract import Member
from metalswarm.locks import cluster_lock
from metalswarm.parallel import in_parallel
from metalswarm.settings.spec import Fleet, PowerState
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS


class MemberLists(ABC):
    """The joins and departures of one run.

    :cvar feature: its name.
    :cvar missed: the warning about a host that did not get the list.
    """

    feature: ClassVar[str]
    missed: ClassVar[str]

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._former: Mapping[str, Member] = {}
        self._is_read = False
        self._leaving: dict[str, Member] = {}
        self._departed: set[str] = set()
        self._sent: set[str] = set()
        self._admitted: dict[str, MetalError | None] = {}

    @abstractmethod
    def _write(self, ctx: Context, ssh: Ssh, cluster: str, leaving: Mapping[str, Member]) -> None:
        """Give a host its list. A host without the feature ignores it.

        :param leaving: the hosts that still need their former place, in any cluster.
        """

    def _check(self, ctx: Context, ssh: Ssh) -> None:  # noqa: B027
        """Refuse a member before a join."""

    def _also_has_list(self, ctx: Context, host: str) -> bool:
        """Return True for a joining host that may have a list, and that this run may not change otherwise."""
        return False

    def begin(self, fleet: Fleet, read: Callable[[], Mapping[str, Member]]) -> Self:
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
        """Tell a cluster of its new hosts, before one of them tests its ports or joins."""
        with self._lock(ctx, cluster, host):
            if cluster not in self._admitted:
                try:
                    self._send_all(ctx, cluster, warn, check=True)
                    self._admitted[cluster] = None
                except MetalError as error:
                    self._admitted[cluster] = error
        if failure := self._admitted[cluster]:
            raise failure

    def dismiss(self, ctx: Context, cluster: str, host: str, warn: Callable[[str], None]) -> None:
        """Note that a host no longer needs its former place in a cluster. After the last one, tell the members."""
        with self._guard:
            self._departed.add(host)
            if host not in self._leaving or self._leaving[host].cluster != cluster:
                return
            del self._leaving[host]
            others = [name for name, one in self._leaving.items() if one.cluster == cluster]
        if all((facts := ctx.fleet.facts(name)) and facts.hold for name in others):
            self._send_all(ctx, cluster, warn, check=False)

    def send(self, ctx: Context, ssh: Ssh, cluster: str = "") -> None:
        """Give a host the members that it must admit now."""
        with self._sending(ctx, ssh) as leaving:
            self._write(ctx, ssh, cluster, leaving)

    @contextmanager
    def _sending(self, ctx: Context, ssh: Ssh) -> Iterator[Mapping[str, Member]]:
        """Yield the leaving hosts. The lock keeps an older list from replacing a newer one."""
        host = ssh.access.host
        with self._lock(ctx, f"the host {host}", host):
            with self._guard:
                self._sent.add(host)
                leaving = dict(self._leaving)
            yield leaving

    def _send_all(self, ctx: Context, cluster: str, warn: Callable[[str], None], *, check: bool) -> None:
        fleet = ctx.fleet
        former = {name for name, one in self._former.items() if one.cluster == cluster}
        wanted = set(fleet.clusters[cluster].hosts if cluster in fleet.clusters else ())
        if not any(self.feature in fleet.hosts[name].features for name in former | wanted if name in fleet.hosts):
            return
        running = {name for name, host in fleet.hosts.items() if host.power is PowerState.ON}
        joining = {name for name in (wanted - former) & running if self._also_has_list(ctx, name)}
        with self._guard:
            hosts = sorted((former & (running | self._leaving.keys())) | (wanted & self._sent) | joining)
            # A host that is being reinstalled is silent or has a new key. It gets its list when it is ready again.
            must_answer = running - (wanted & (self._departed - self._sent))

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
                    self._check(ctx, ssh)
                self.send(ctx, ssh, cluster)
            except HostError as error:
                if host in must_answer:
                    return f"{error.brief}\n  next: when it answers, run `pulumi up --refresh`"
            return ""

        for host, why in in_parallel(visit, hosts).items():
            if why:
                warn(f"{host}: {self.missed}: {why}")

    def _lock(self, ctx: Context, subject: str, host: str) -> AbstractContextManager[None]:
        deadline = ctx.run.deadline(ctx.fleet.deadlines.job)
        return cluster_lock(f"{self.feature} member", subject, host=host, deadline=deadline)
