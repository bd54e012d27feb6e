"""Rollout slots: which hosts are out of service, and which have failed in this run. `plan.py` has the rules."""

import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial

from metalswarm.cluster.rollout_state.plan import Neighbours, Slot, Stop, decide_slot
from metalswarm.cluster.rollout_state.registrations import Registrations, RegistrationsFile
from metalswarm.cluster.rollout_state.trials import Layer, Trials
from metalswarm.cluster.verdict import Wait
from metalswarm.errors import ClusterError
from metalswarm.wait import Pending


class WaveStopped(ClusterError):
    """A host was not changed, because an earlier host of the rollout is not healthy."""


_NO_NEIGHBOURS = Neighbours()
# Added to the rank of the swarm's leader. More than any stack has hosts.
_LAST = 1_000_000
# A failed host may have another operation that begins a moment later.
_FAILED_SECONDS = 20.0
_PASSED_OVER = "correct the error that Pulumi shows, and run `pulumi up` without `--target` and `--exclude`"


@dataclass
class _Held:
    slot: Slot
    acts: int = 1


@dataclass
class RolloutSlots:
    """Rollout slots of one run.

    All resources of a stack run as threads of one process, so no other process holds slots. A host has one slot,
    however many operations disrupt it. The slot is released after the last of them.

    :ivar global_services: IDs of the global services that a reinstalled or new host has to run.
    :ivar reinstalling: hosts that keep their slot over all operations of a reinstall, with their clusters.
    :ivar registrations: returns what the program has last reported.
    """

    trials: Trials = field(default_factory=Trials)
    global_services: dict[str, tuple[str, ...]] = field(default_factory=dict)
    reinstalling: dict[str, str | None] = field(default_factory=dict)
    registrations: Callable[[], Registrations] = Registrations
    _begun: float = field(default_factory=time.time)
    _lock: threading.RLock = field(default_factory=threading.RLock)
    _held: dict[str, _Held] = field(default_factory=dict)
    _waiting: dict[str, Slot] = field(default_factory=dict)
    # By waiting host, the unavailable hosts of its pool. Those may be waiting too, and must not wait for it.
    _blocked: dict[str, frozenset[str]] = field(default_factory=dict)
    _stopped: dict[str, str] = field(default_factory=dict)
    _failed: dict[str, str] = field(default_factory=dict)
    _cures: dict[str, str] = field(default_factory=dict)
    _busy: Counter[str] = field(default_factory=Counter)
    _awaiting: Counter[str] = field(default_factory=Counter)
    # By host, the end of its last operation.
    _idle_since: dict[str, float] = field(default_factory=dict)
    _guards: dict[str, threading.RLock] = field(default_factory=dict)
    # By cluster, the hosts that stay in service until its release has ended.
    _releases: dict[str, frozenset[str]] = field(default_factory=dict)
    # Hosts that are being drained without a slot.
    _draining: set[str] = field(default_factory=set)
    # Hosts that wait for the end of a release to begin that.
    _awaiting_drain: set[str] = field(default_factory=set)

    @contextmanager
    def waiting(self, slot: Slot) -> Iterator[None]:
        """Register a host as waiting for a slot. Hosts with a higher rank then let it go first."""
        with self._lock:
            mine = self._waiting.setdefault(slot.host, slot) is slot
        try:
            yield
        finally:
            with self._lock:
                if mine:
                    self._waiting.pop(slot.host, None)
                    self._blocked.pop(slot.host, None)

    def take(self, slot: Slot, neighbours: Neighbours = _NO_NEIGHBOURS, *, really: bool = True) -> bool | Pending:
        """Take the host's slot if the limits allow it. If the host has the slot already, count one more operation.

        :param really: False only checks and takes nothing.
        :raises WaveStopped: an earlier host is not healthy.
        """
        with self._lock:
            found = self._held.get(slot.host)
            if found is not None:
                found.acts += 1 if really else 0
                return True
            if release := self._release_on(slot.host):
                return release
            if neighbours.leads:
                # A new leader is elected in about 10 s. If the leader restarts last, this happens once.
                slot = replace(slot, rank=slot.rank + _LAST)
                self._waiting[slot.host] = slot
            if neighbours.ailing:
                # The change may repair the replicas that this host waits for.
                slot = replace(slot, rank=slot.rank + 2 * _LAST)
                self._waiting[slot.host] = slot
            verdict = self._trial(slot) or decide_slot(
                slot,
                held={name: one.slot for name, one in self._held.items()},
                waiting=self._waiting,
                is_held_up=lambda one: one.host in self._blocked or bool(self._release_on(one.host) or self.ahead(one)),
                neighbours=neighbours,
                stopped=self._passed_over(self._held) | self._stopped,
                failed=self._failed,
            )
            if isinstance(verdict, Wait):
                if neighbours.away:
                    self._blocked[slot.host] = neighbours.away
                return Pending(verdict.reason)
            if isinstance(verdict, Stop):
                raise WaveStopped(
                    f"not started: the rollout of {slot.pool.name} stopped at {verdict.host}",
                    host=slot.host,
                    seen=verdict.why,
                    next_step=self.cure(verdict.host),
                )
            if really:
                for edit in slot.edits:
                    self.trials.begin(slot.host, edit)
                self._held[slot.host] = _Held(slot)
            return True

    def changing(self, hosts: Collection[str]) -> list[str]:
        """Return those of the hosts that an operation has taken out of service, and is working on."""
        with self._lock:
            away = (self._held.keys() - self._stopped.keys()) | self._draining
            return sorted(host for host in away if host in hosts and self.is_under_way(host))

    def begin_release(self, cluster: str, members: Collection[str], serving: Collection[str]) -> bool:
        """Keep the serving hosts in service until :meth:`end_release`. Return False if a member is being changed."""
        with self._lock:
            if cluster not in self._releases and self.changing(members):
                return False
            self._releases[cluster] = frozenset(serving)
            return True

    def give_way(self, cluster: str, members: Collection[str]) -> bool:
        """End the turn of a release, and return True, if a member waits for its turn or is being changed."""
        with self._lock:
            if self._awaiting_drain.union(self._waiting).isdisjoint(members) and not self.changing(members):
                return False
            self.end_release(cluster)
            return True

    def end_release(self, cluster: str) -> None:
        with self._lock:
            self._releases.pop(cluster, None)

    def begin_drain(self, host: str) -> bool | Pending:
        """Keep releases away from a host without a slot, until :meth:`end_drain`."""
        with self._lock:
            if release := self._release_on(host):
                self._awaiting_drain.add(host)
                return release
            self._awaiting_drain.discard(host)
            self._draining.add(host)
            return True

    def end_drain(self, host: str) -> None:
        with self._lock:
            self._awaiting_drain.discard(host)
            self._draining.discard(host)

    def _release_on(self, host: str) -> Pending | None:
        is_needed = any(host in serving for serving in self._releases.values())
        return Pending("Docker stacks are being deployed") if is_needed else None

    def ahead(self, slot: Slot) -> dict[str, Layer]:
        """Return the hosts of any pool that must pass their health check before this one, with the changed layer."""
        with self._lock:
            changing = self._held.keys() - self._stopped.keys()
            return {
                name: edit.layer
                for edit in slot.edits
                for name in self.trials.ahead(slot.host, edit, changing=changing)
                if name not in slot.dependents - self.failures() and not self._awaits_return(name, of=slot.host)
            }

    def _awaits_return(self, host: str, *, of: str) -> bool:
        """Return True if a host that is in service gets no slot until an unavailable one is back."""
        away = self._blocked.get(host, frozenset())
        if of not in away or host in away or host not in self._waiting:
            return False
        return len(away) >= self._waiting[host].pool.limit

    def _trial(self, slot: Slot) -> Wait | Stop | None:
        ahead = self.ahead(slot)
        errors = self._passed_over(ahead) | self._failed | self._stopped
        if failed := sorted(ahead.keys() & errors.keys()):
            return Stop(failed[0], errors[failed[0]])
        return Wait(f"{', '.join(ahead)} must pass the health check first") if ahead else None

    def holds(self, host: str) -> bool:
        """Return True if the host has a slot. A failed host keeps its slot until the run ends."""
        with self._lock:
            return host in self._held

    def is_anybody_held(self, *, but: str) -> bool:
        """Return True if another host is being changed."""
        with self._lock:
            return any(name != but and name not in self._stopped for name in self._held)

    def acts(self, host: str) -> int:
        """Return the number of operations that disrupt the host now."""
        with self._lock:
            return self._held[host].acts if host in self._held else 0

    def has_stopped(self, host: str) -> bool:
        with self._lock:
            return host in self._stopped

    def done(self, host: str) -> None:
        """End one operation. The last one releases the slot, unless an operation failed."""
        with self._lock:
            found = self._held.get(host)
            if found is None:
                return
            found.acts -= 1
            if found.acts <= 0 and host not in self._stopped:
                del self._held[host]

    def stop(self, host: str, why: str, cure: str = "") -> None:
        """Record a failed change. No other host of the same groups is changed in this run, and none gets this edit.

        :param cure: next step of the error.
        """
        with self._lock:
            if host in self._held:
                self._stopped.setdefault(host, why)
                self._cures.setdefault(host, cure)

    def fail(self, host: str, why: str, cure: str = "") -> None:
        """Record another failure on the host. Other hosts then stop waiting for it in this run.

        :param cure: next step of the error.
        """
        with self._lock:
            self._failed.setdefault(host, why)
            self._cures.setdefault(host, cure)

    def cure(self, host: str) -> str:
        """Return the next step of the host's first error, for the errors of hosts that wait for it."""
        with self._lock:
            if host not in self._cures and self.is_passed_over(host):
                return _PASSED_OVER
            return self._cures.get(host) or f"correct the error of {host}"

    def under_way(self, host: str) -> AbstractContextManager[None]:
        """Mark the host as busy during an operation.

        Other hosts that find it unavailable then keep waiting for the result.
        """
        return self._counted(self._busy, host)

    def awaiting_others(self, host: str) -> AbstractContextManager[None]:
        """Mark an operation that waits for other hosts before it begins, so that it is not taken for a missing one."""
        return self._counted(self._awaiting, host)

    @contextmanager
    def _counted(self, operations: Counter[str], host: str) -> Iterator[None]:
        with self._lock:
            operations[host] += 1
        try:
            yield
        finally:
            with self._lock:
                operations[host] -= 1
                self._idle_since[host] = time.monotonic()

    def is_under_way(self, host: str) -> bool:
        with self._lock:
            return self._busy[host] > 0

    def may_ask(self, host: str) -> bool:
        """Return True if an operation on the host has neither taken a slot nor asked for one yet."""
        with self._lock:
            return self._busy[host] > 0 and host not in self._held and host not in self._waiting

    def failures(self) -> frozenset[str]:
        """Return the hosts on which anything failed in this run."""
        with self._lock:
            return frozenset({*self._failed, *self._stopped})

    def has_failed(self, host: str) -> bool:
        """Tell whether an operation on the host failed and none is under way."""
        return host in self.failures() and not self.is_under_way(host)

    def follow(self, file: RegistrationsFile) -> None:
        """Learn from the program which hosts get no operation."""
        self.registrations = partial(file.read, since=self._begun)

    def is_untouched(self, host: str) -> bool:
        """Return True if Pulumi's engine has passed the host's swarm node without any operation on the host."""
        with self._lock:
            return host not in self._busy and host in self.registrations().finished

    def is_passed_over(self, host: str) -> bool:
        """Return True if Pulumi's engine will not finish the host in this run, even if no operation has failed."""
        return bool(self._passed_over([host]))

    def _passed_over(self, hosts: Iterable[str]) -> dict[str, str]:
        """Return the reason for each of the hosts that is passed over."""
        with self._lock:
            reported = self.registrations()
            stuck = (f"{kind} of {host}" for host, kind in reported.unanswered.items() if self._has_rested(host))
            halt = next(stuck, "")
            reasons = {}
            for host in hosts:
                if self.is_under_way(host):
                    continue
                if host in reported.skipped:
                    reasons[host] = f"Pulumi has not finished {reported.skipped[host]} of {host}"
                elif halt:
                    reasons[host] = f"Pulumi has stopped the update before {halt}"
            return reasons

    def _has_rested(self, host: str) -> bool:
        """Return True if a host has no operation, and is not just between two of them."""
        last = self._idle_since.get(host)
        has_operation = self.is_under_way(host) or self._awaiting[host] > 0
        return not has_operation and (last is None or time.monotonic() - last > _FAILED_SECONDS)

    def guard(self, host: str) -> threading.RLock:
        """Return the lock that keeps two operations from draining and reactivating one host at the same time."""
        with self._lock:
            return self._guards.setdefault(host, threading.RLock())


class FailedHosts:
    """Failed hosts of one layer of a cluster, for the wait until the layer is formed. Not thread-safe.

    :param layer: subject of the error, for example "the swarm of blue".
    :param clock: clock of the run.
    """

    def __init__(self, layer: str, slots: RolloutSlots, clock: Callable[[], float]) -> None:
        self._layer = layer
        self._slots = slots
        self._clock = clock
        self._since: dict[str, float] = {}

    def among(self, missing: Iterable[str], *, spare: int = 0) -> list[str]:
        """Return the hosts that failed or were passed over, and had no operation for 20 s. Call it in every probe.

        :param spare: number of missing hosts that the layer can do without.
        :raises ClusterError: more hosts than that have failed.
        """
        now, failed = self._clock(), []
        for host in sorted(missing):
            if not (self._slots.has_failed(host) or self._slots.is_passed_over(host)):
                self._since.pop(host, None)
            elif now - self._since.setdefault(host, now) > _FAILED_SECONDS:
                failed.append(host)
        if len(failed) > max(0, spare):
            raise ClusterError(
                f"{self._layer} cannot form: {', '.join(failed)} failed in this run",
                next_step=self._slots.cure(failed[0]),
            )
        return failed
