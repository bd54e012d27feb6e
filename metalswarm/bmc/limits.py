"""Limits for BMC sessions: one caller a BMC, a maximum in total, and a maximum for each subnet."""

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from metalswarm.bmc.errors import AGAIN, cancelled, failure
from metalswarm.bmc.rmcp.udp import Endpoint
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline, Run

_SLICE = 0.2  # seconds between two checks for a cancelled run


@dataclass(eq=False)
class _Waiter:
    endpoint: Endpoint
    host: str
    admitted: threading.Event = field(default_factory=threading.Event)


class SessionLimits:
    """Queue of BMC callers in order of arrival. A blocked caller does not block the callers behind it.

    :param sessions: maximum number of BMCs in use.
    :param per_subnet: maximum number of BMCs in use in one subnet.
    """

    def __init__(self, *, sessions: int, per_subnet: int) -> None:
        self._sessions = sessions
        self._per_subnet = per_subnet
        self._lock = threading.Lock()
        self._queue: list[_Waiter] = []
        self._held: dict[Endpoint, str] = {}
        self._subnets: Counter[str] = Counter()
        self._spare: Counter[str] = Counter()

    @contextmanager
    def hold(self, endpoint: Endpoint, address: BmcAddress, deadline: Deadline) -> Iterator[None]:
        """Lock the BMC for this caller.

        :raises BmcError: TIMEOUT: no free session before the deadline. Nothing was sent.
        :raises Cancelled: the run was cancelled.
        """
        waiter = _Waiter(endpoint, address.host)
        with self._lock:
            self._queue.append(waiter)
            self._admit()
        try:
            self._wait(waiter, address, deadline)
            yield
        finally:
            with self._lock:
                self._release(waiter)
                self._admit()

    @contextmanager
    def spare(self, endpoint: Endpoint, run: Run) -> Iterator[None]:
        """Count a long session that nothing depends on. It does not lock its BMC.

        Such sessions get at most half of each limit, so that they never stop other callers.

        :raises Cancelled: the run was cancelled, which alone ends the wait.
        """
        while not self._take_spare(endpoint.subnet):
            run.pause(_SLICE)
        try:
            yield
        finally:
            with self._lock:
                self._spare[endpoint.subnet] -= 1
                self._subnets[endpoint.subnet] -= 1
                self._admit()

    def _take_spare(self, subnet: str) -> bool:
        with self._lock:
            free = self._used() < self._sessions and self._subnets[subnet] < self._per_subnet
            if free and self._spare.total() < self._sessions // 2 and self._spare[subnet] < self._per_subnet // 2:
                self._spare[subnet] += 1
                self._subnets[subnet] += 1
                return True
            return False

    def _used(self) -> int:
        return len(self._held) + self._spare.total()

    def _wait(self, waiter: _Waiter, address: BmcAddress, deadline: Deadline) -> None:
        run = deadline.run
        reported = False
        while not waiter.admitted.wait(max(0.0, min(_SLICE, deadline.remaining))):
            if run.cancel.is_set():
                raise cancelled(address.host, "a BMC session")
            if deadline.passed:
                raise failure(
                    address,
                    BmcFault.TIMEOUT,
                    f"no free session within {deadline}",
                    seen=self._reason(waiter),
                    next_step=f"{AGAIN}, because other hosts used the BMC sessions. If this happens often, raise "
                    "limits.bmc_sessions and limits.bmc_per_subnet in the stack file",
                )
            if not reported:
                reported = True
                run.progress(f"{address.host}: waiting for a BMC session ({self._reason(waiter)})")

    def _reason(self, waiter: _Waiter) -> str:
        with self._lock:
            if waiter.endpoint in self._held:
                return f"the BMC is in use for {self._held[waiter.endpoint]}"
            if self._used() >= self._sessions:
                return f"{self._used()} of {self._sessions} BMC sessions are in use"
            return (
                f"{self._subnets[waiter.endpoint.subnet]} of {self._per_subnet} BMC sessions of its subnet are in use"
            )

    def _admit(self) -> None:
        waiting: list[_Waiter] = []
        for index, waiter in enumerate(self._queue):
            if self._used() >= self._sessions:
                # Called at every arrival and every end: with hundreds of waiters, stop as soon as nobody can be
                # admitted.
                waiting += self._queue[index:]
                break
            if waiter.endpoint not in self._held and self._subnets[waiter.endpoint.subnet] < self._per_subnet:
                self._held[waiter.endpoint] = waiter.host
                self._subnets[waiter.endpoint.subnet] += 1
                waiter.admitted.set()
            else:
                waiting.append(waiter)
        self._queue = waiting

    def _release(self, waiter: _Waiter) -> None:
        if waiter.admitted.is_set():
            del self._held[waiter.endpoint]
            self._subnets[waiter.endpoint.subnet] -= 1
        else:
            self._queue.remove(waiter)


# A BMC that stops answering in mid-session gets fewer commands a second from then on.
_SLOWEST = 1.0
_SLOWER = 4.0


class RateLimit:
    """Minimum interval between commands to one BMC, across sessions. Used only by the caller that holds the BMC.

    :param interval: seconds between two commands.
    """

    def __init__(self, interval: float) -> None:
        self._interval = interval
        self._next = 0.0

    def back_off(self) -> None:
        """Increase the interval, because the BMC stopped answering."""
        self._interval = max(self._interval, min(_SLOWEST, max(0.05, self._interval) * _SLOWER))

    def wait(self, run: Run, host: str) -> None:
        """Wait until the next command may be sent.

        :raises Cancelled: the run was cancelled.
        """
        early = self._next - run.clock()
        if early > 0:
            run.pause(early, host=host)
        self._next = run.clock() + self._interval


class FailedLogins:
    """Logins refused by BMCs in this process; shared by all threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._known: dict[tuple[Endpoint, BmcLogin], BmcError] = {}

    def check(self, endpoint: Endpoint, address: BmcAddress, login: BmcLogin) -> None:
        """Refuse a known bad login.

        :raises BmcError: AUTH, with the details of the first refusal; nothing is sent.
        """
        with self._lock:
            before = self._known.get((endpoint, login))
        if before is not None:
            raise failure(
                address,
                BmcFault.AUTH,
                f"{_clause(before)}, as before in this run; not tried again",
                tried=before.tried,
                seen=before.seen,
                code=before.code,
                next_step=before.next_step,
            )

    @contextmanager
    def guard(self, endpoint: Endpoint, address: BmcAddress, login: BmcLogin) -> Iterator[None]:
        """Guard a block that logs in: refuse known bad logins as :meth:`check` does, and record new ones."""
        self.check(endpoint, address, login)
        try:
            yield
        except BmcError as error:
            if error.fault is BmcFault.AUTH and error.host == address.host:
                with self._lock:
                    self._known[endpoint, login] = error
            raise

    def forget(self, endpoint: Endpoint) -> None:
        """Forget the refused logins of a BMC after a successful login, because its accounts may have changed."""
        with self._lock:
            for key in [key for key in self._known if key[0] == endpoint]:
                del self._known[key]


def _clause(error: BmcError) -> str:
    """Return the error's text without the BMC's name."""
    return error.what.partition(": ")[2] or error.what
