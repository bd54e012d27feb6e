"""IPMI requests to one BMC. Opens a new session if the BMC restarts and forgets the old one."""

from collections.abc import Callable, Set
from typing import Protocol

from metalswarm.bmc.errors import AGAIN, RESTART, advice, failure
from metalswarm.bmc.ipmi.commands import BUSY, NOT_NOW, describe, require
from metalswarm.bmc.limits import RateLimit
from metalswarm.bmc.rmcp.packets import Reply, Request
from metalswarm.bmc.rmcp.session import FormerSession, NoReply
from metalswarm.bmc.rmcp.udp import Unreachable
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.wait import Deadline, Limit, Progress

# Seconds without an answer until a new session is opened: the BMC may have forgotten the old one.
_STALE = 5.0
# An answer this late means that the request was repeated several times.
_LATE = 2.0
# Pauses between requests to a busy BMC; each is twice as long as the last.
_BUSY_PAUSE, _LONGEST_PAUSE = 0.5, 5.0
_RESTART_PAUSE = 0.5
# The BMC has answered the login.
_LOST = f"{AGAIN}, because the BMC has stopped answering for a moment. If it does so again, {RESTART}"


class IpmiSession(Protocol):
    """Session of an IPMI driver. :class:`metalswarm.bmc.rmcp.session.Session` describes the members."""

    guid: bytes
    former: list[FormerSession]

    def login(self, *, timeout: float) -> None: ...

    def request(self, request: Request, limit: Deadline) -> Reply: ...

    def patience(self, least: float) -> float: ...

    def more_time(self, limit: Deadline) -> str | None: ...

    def close(self) -> None: ...


class IpmiConnection:
    """Connection with at most one session at a time.

    :param session: makes a session that is not logged in yet.
    :param deadline: ends all requests.
    :param timeout: seconds until the first login fails, even before the deadline.
    """

    def __init__(
        self,
        address: BmcAddress,
        session: Callable[[], IpmiSession],
        deadline: Deadline,
        *,
        timeout: float,
        pace: RateLimit,
    ) -> None:
        self.address = address
        self.deadline = deadline
        self._new_session = session
        self._timeout = timeout
        self._pace = pace
        self._session: IpmiSession | None = None
        self._former: list[FormerSession] = []

    def open(self) -> None:
        """Log in.

        :raises BmcError: see :meth:`Session.login`.
        """
        self._session = self._login(self.deadline.within(self._timeout))

    @property
    def guid(self) -> bytes:
        """GUID of the managed system, read at the login; empty without a session."""
        return self._session.guid if self._session else b""

    def obtain(self, request: Request, what: str, length: int = 0) -> bytes:
        """Send a request that must succeed, and return its data. See :func:`require`.

        :raises BmcError: refused, or not possible until the deadline.
        """
        return require(self.address, what, self.request(request, what, passing=NOT_NOW), length)

    def request(self, request: Request, what: str, *, passing: Set[int] = BUSY) -> Reply:
        """Send a request and return the answer, whatever its completion code.

        A `repeatable` request is repeated until the deadline, in a new session if the old one does not answer. Any
        other request is sent once, because it may have taken effect.

        :param what: the request's name, for errors.
        :param passing: completion codes after which the request is repeated.
        :raises BmcError: TIMEOUT, UNREACHABLE, or a login error.
        """
        limit = self.deadline
        progress = Progress(f"its BMC answers {what}", limit, self.address.host)
        tried: list[str] = []
        pause = _BUSY_PAUSE
        session = self._session
        refusal: Reply | None = None
        while not limit.passed:
            session = self._session or self._relogin(limit, tried)
            self._pace.wait(self.deadline.run, self.address.host)
            asked = self.deadline.run.clock()
            try:
                reply = session.request(request, limit.within(session.patience(_STALE)))
            except (NoReply, Unreachable) as error:
                tried.append(f"{what}: {error}")
                self.close()
                self._pace.back_off()
                if refusal and limit.passed:
                    return refusal  # the deadline has cut off this request, which is no sign of silence
                refusal = None
                if not request.repeatable:
                    raise failure(
                        self.address,
                        BmcFault.TIMEOUT,
                        f"no answer to {what}; it may have taken effect",
                        tried=tried,
                        seen=str(error),
                        next_step=advice(_LOST, self.address),
                    ) from None
                progress.waiting(str(error))
                continue
            if self.deadline.run.clock() - asked > _LATE:
                self._pace.back_off()
            if reply.code not in passing or not request.repeatable or limit.remaining <= pause:
                return reply
            refusal = reply
            tried.append(f"{what}: {describe(reply.code)}")
            progress.waiting(describe(reply.code))
            self.deadline.run.pause(pause, host=self.address.host)
            pause = min(2 * pause, _LONGEST_PAUSE)
        if refusal:
            return refusal
        seen = tried[-1] if tried else "nothing was sent; the deadline had passed"
        raise failure(
            self.address,
            BmcFault.TIMEOUT,
            f"no answer to {what} within {limit}",
            tried=tried,
            seen=seen,
            next_step=(session and session.more_time(limit)) or advice(_LOST, self.address),
        )

    def _login(self, limit: Deadline) -> IpmiSession:
        session = self._new_session()
        session.former.extend(self._former)
        session.login(timeout=Limit(max(0.0, limit.remaining), limit.setting))
        return session

    def _relogin(self, limit: Deadline, tried: list[str]) -> IpmiSession:
        """Log in again. A closed port means that the BMC restarts, so wait for it."""
        while True:
            try:
                self._session = self._login(limit)
                return self._session
            except BmcError as error:
                if error.fault is not BmcFault.UNREACHABLE or limit.remaining <= _RESTART_PAUSE:
                    error.tried = (*tried, *error.tried)
                    raise
                tried.append(f"login: {error.seen}")
            self.deadline.run.pause(_RESTART_PAUSE, host=self.address.host)

    def close(self) -> None:
        """End the session. Never raises; may be called again."""
        session, self._session = self._session, None
        if session:
            session.close()
            self._former = list(session.former)
