"""What a replica reports and does, from what watch.py has seen. No I/O."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto

# Times are in rounds of the watcher. A round takes a second, and longer on a host that is overloaded or suspended.
GRACE = 10
"""A fault that ends within this time is not reported."""
GIVE_UP = 25
"""Longer than Patroni's `ttl`, after which dead members are gone. Shorter than the TCP timeouts in compose.yaml, after
which the primary strikes its replicas from the list of its successors."""
STUCK = 60
_BROKEN_LOGIN = re.compile("no answer|timeout expired|Input/output error")
"""Errors of a server that cannot read its disk. One that is full, or refuses a password, says so."""


class Action(Enum):
    RESTART = auto()
    COPY_AGAIN = auto()
    CREATE_AGAIN = auto()


@dataclass(frozen=True)
class Member:
    """A replica, as it describes itself in Consul. `position` is in the WAL."""

    address: str
    role: str
    state: str
    position: int = 0


@dataclass(frozen=True)
class Cluster:
    """Patroni's keys in Consul.

    :ivar successors: replicas that confirm commits, and so can take over without a loss.
    :ivar last_primary: also if it is gone.
    :ivar identifier: of the database. It is None at first, and empty while a replica creates the database.
    :ivar claim: version of that key, which tells one attempt from the next.
    """

    members: Mapping[str, Member] = field(default_factory=dict)
    primary: str = ""
    successors: frozenset[str] = frozenset()
    last_primary: str = ""
    identifier: str | None = None
    claim: int = 0

    def is_other_than(self, identifier: str) -> bool:
        return bool(identifier and self.identifier) and self.identifier != identifier


@dataclass(frozen=True)
class Seen:
    """The facts of one round. Each `..._silence` is the time since the last answer.

    :ivar cluster: as Consul has last told it.
    :ivar state: of PostgreSQL, according to Patroni.
    :ivar was_healthy: in this container.
    :ivar has_passed_check: Docker has fetched a healthy verdict, which may be minutes later.
    :ivar login_error: why the application's role cannot connect to this primary.
    :ivar progress: changes whenever a copy or a recovery advances.
    :ivar wal_silence: for how long this primary has tried to write its WAL, without finishing any write.
    :ivar commit_silence: for how long commits have waited for replicas that stream, but confirm nothing.
    :ivar has_backlog: this replica has received much more WAL than it has replayed.
    """

    name: str
    cluster: Cluster
    state: str
    is_primary: bool = False
    streams: bool = False
    has_caught_up: bool = False
    has_backlog: bool = False
    was_healthy: bool = False
    has_passed_check: bool = False
    is_in_dns: bool = True
    is_wal_gone: bool = False
    login_error: str = ""
    progress: str = ""
    consul_silence: int = 0
    patroni_silence: int = 0
    postgres_silence: int = 0
    primary_silence: int = 0
    peers_silence: int = 0
    wal_silence: int = 0
    commit_silence: int = 0


@dataclass(frozen=True)
class Verdict:
    """The result of the health check, with the lines that `metalswarm status` shows."""

    is_healthy: bool = False
    condition: str = ""
    decision: str = ""
    next: str = ""
    progress: str = ""
    action: Action | None = None

    def __str__(self) -> str:
        lines = {key: getattr(self, key) for key in ("condition", "decision", "next", "progress")}
        stated = "".join(f"metalswarm.{key}: {text}\n" for key, text in lines.items() if text)
        return stated + ("healthy\n" if self.is_healthy else "not healthy\n")


def _giving_way(seen: Seen) -> Action | None:
    """The others can do better only if they are alive, can confirm each other's commits, and may take over."""
    others = seen.cluster.members.keys() - {seen.name}
    can_take_over = seen.consul_silence < GRACE and len(others) > 1 and others & seen.cluster.successors
    return Action.RESTART if can_take_over else None


class Judge:
    """Gives a verdict for each round, and remembers how long each fault has lasted."""

    def __init__(self) -> None:
        self._before: dict[str, int] = {}
        self._now: dict[str, int] = {}
        self._steps: deque[str] = deque(maxlen=100)

    def verdict(self, seen: Seen) -> Verdict:
        self._before, self._now = self._now, {}
        if seen.progress not in self._steps:  # a server that keeps crashing goes in circles
            self._steps.append(seen.progress)
        verdict = self._hung(seen) or (self._primary(seen) if seen.is_primary else self._replica(seen))
        if verdict.is_healthy and seen.has_passed_check and not seen.is_in_dns:
            verdict = self._missing_from_dns(seen) or verdict
        return verdict if verdict.is_healthy else replace(verdict, progress=self._steps[-1])

    def _lasted(self, fault: str) -> int:
        """Count the rounds in a row in which this was asked."""
        self._now[fault] = self._before.get(fault, 0) + 1
        return self._now[fault]

    def _after_grace(self, verdict: Verdict) -> Verdict:
        return verdict if self._lasted("a condition") >= GRACE else replace(verdict, condition="")

    def _hung(self, seen: Seen) -> Verdict | None:
        """A server that is busy or full still answers, if only with an error."""
        for program, silence in (("Patroni", seen.patroni_silence), ("PostgreSQL", seen.postgres_silence)):
            if silence >= GRACE:
                action = Action.RESTART if silence >= GIVE_UP else None
                return Verdict(condition=f"{program} answers no new connection", action=action)
        return None

    def _missing_from_dns(self, seen: Seen) -> Verdict | None:
        """A task that was starting while the swarm elected a leader never gets into the DNS. Its successor does."""
        lasted = self._lasted("missing from the DNS")
        # Without a quorum, the task would get no successor.
        action = Action.RESTART if lasted >= 2 * GIVE_UP and seen.consul_silence < GRACE else None
        return Verdict(condition="this replica is missing from the DNS", action=action) if lasted >= GRACE else None

    def _primary(self, seen: Seen) -> Verdict:
        silence, fault = max(
            (seen.peers_silence, "reaches no replica through the overlay network"),
            (seen.wal_silence, "cannot write its WAL to the disk"),
        )
        if silence >= GRACE:
            action = _giving_way(seen) if silence >= GIVE_UP else None
            return Verdict(seen.was_healthy, f"this primary {fault}, so commits wait", action=action)
        if seen.login_error:
            # Only a healthy task gets connections, which other roles need, and so does the person who repairs this.
            is_healthy = seen.was_healthy or self._lasted("no login") >= 2 * STUCK
            condition = f"the application cannot connect: {seen.login_error}"
            action = _giving_way(seen) if self._serves_nobody(seen) else None
            return self._after_grace(Verdict(is_healthy, condition, action=action))
        if seen.commit_silence >= GRACE:
            return Verdict(True, "no replica confirms the commits of this primary, so they wait")
        return Verdict(is_healthy=True)

    def _serves_nobody(self, seen: Seen) -> bool:
        """Logins also time out under load, but then the WAL grows."""
        own = seen.cluster.members.get(seen.name)
        if not (own and _BROKEN_LOGIN.search(seen.login_error)):
            return False
        return self._lasted(f"no login at {own.position}") >= 2 * STUCK

    def _replica(self, seen: Seen) -> Verdict:
        cluster, has_consul = seen.cluster, seen.consul_silence < GRACE
        is_stuck = seen.has_backlog and self._lasted(f"no replay after {seen.progress}") >= STUCK
        if seen.streams and seen.primary_silence < GRACE and not is_stuck:
            if not seen.was_healthy:
                return Verdict(is_healthy=seen.has_caught_up)
            if seen.name in cluster.successors or not has_consul or self._lasted("no successor") < GIVE_UP:
                return Verdict(is_healthy=True)
        if not has_consul:
            # Patroni would finish the database later, and claim the place of one that the others have created.
            gives_up = cluster.identifier == "" and seen.consul_silence >= GRACE + 5
            return Verdict(condition="Consul does not answer", action=Action.RESTART if gives_up else None)
        if not cluster.primary:
            return self._without_primary(seen) if cluster.identifier else self._creation(cluster)
        if seen.primary_silence >= GRACE:
            return Verdict(condition=f"the primary {cluster.primary} does not answer this replica")
        primary = cluster.members.get(cluster.primary)
        if cluster.primary == seen.name or not primary or (primary.role, primary.state) != ("primary", "running"):
            return self._after_grace(Verdict(condition=f"the primary {cluster.primary} has not started yet"))
        return self._behind(seen)

    def _creation(self, cluster: Cluster) -> Verdict:
        """Patroni waits for ever if the replica that creates the database is interrupted."""
        is_idle = all((one.role, one.state) == ("uninitialized", "stopped") for one in cluster.members.values())
        is_abandoned = is_idle and cluster.claim and self._lasted(f"nobody creates {cluster.claim}") >= GIVE_UP
        return Verdict(action=Action.CREATE_AGAIN if is_abandoned else None)

    def _without_primary(self, seen: Seen) -> Verdict:
        cluster, lasted = seen.cluster, self._lasted("no primary")
        copies = {name: one for name, one in cluster.members.items() if one.role != "uninitialized"}
        waiting = self._after_grace(Verdict(condition="the database has no primary"))
        # The last primary, or a second replica, ends this without a loss, once it has recovered from its crash.
        may_return = any(name == cluster.last_primary or one.state != "running" for name, one in copies.items())
        if lasted < (10 * STUCK if may_return else GIVE_UP) or seen.name not in cluster.members:
            return waiting
        if not copies:
            return Verdict(
                decision="the database has no primary, and no replica that runs has a copy",
                next='start a host that has a copy, or follow "If all three copies are lost" in the manual',
            )
        best = max(sorted(copies), key=lambda name: (copies[name].state == "running", copies[name].position))
        if seen.name != best or seen.state != "running":
            return waiting
        return Verdict(
            decision="the database has no primary, and this replica may lack the latest commits",
            next=f"if no other copy will return, run `database ctl failover --candidate {seen.name} --force`, which "
            "makes this replica the primary, and loses the commits that it lacks. If the host of another copy returns "
            "first, the database goes on by itself without a loss",
        )

    def _behind(self, seen: Seen) -> Verdict:
        """A primary answers, so it has every acknowledged commit, and this copy is not needed."""
        lasted = self._lasted(f"no progress after {self._steps[-1]}")
        # A starting server may still replay its own WAL, and shows progress only once for each file.
        if seen.is_wal_gone and lasted >= (GRACE if seen.state == "running" else 3 * STUCK):
            return Verdict(condition="the primary no longer has the WAL for this replica", action=Action.COPY_AGAIN)
        if lasted < STUCK:
            return Verdict()
        return Verdict(
            condition=f"this replica does not follow the primary {seen.cluster.primary}",
            next=f"run `database ctl reinit postgres {seen.name} --force`, which replaces its data with a new copy",
            action=Action.RESTART if seen.was_healthy else None,
        )
