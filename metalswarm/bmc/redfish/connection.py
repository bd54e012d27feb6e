"""Redfish requests to one BMC, with retries until the deadline."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from email.utils import parsedate_to_datetime
from typing import Any, Protocol

from metalswarm.bmc.errors import failure, more_time
from metalswarm.bmc.limits import RateLimit
from metalswarm.bmc.redfish.auth import SESSIONS, Authorization, LoginLater, describe, names_any, refusal
from metalswarm.bmc.redfish.http import Answer, Garbled, Hangup, Http, Silence, is_path
from metalswarm.bmc.redfish.tls import CertificateRefused, CipherRefused
from metalswarm.bmc.rmcp.udp import Unreachable
from metalswarm.errors import BUSY_CODES, BmcError, BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline, Progress, Run

ROOT = "/redfish/v1/"
_PAUSE = 1.0  # seconds before a request to a busy or restarting BMC is repeated
# An answer gets half of the remaining time, but at least these seconds. So a lost one leaves time for another request.
_ANSWER = 15.0
# Also the answers to a change that was carried out all the same. Its caller reads the new value first.
_MAYBE_DONE = (409, 500, 502, 504)
_FORBIDDEN = 403
_NOT_NOW = (429, 503, *_MAYBE_DONE)
_CLEAN_UP = 10.0  # seconds for undoing a change
_SLOW = 1.0  # seconds of an answer from which on a BMC gets more time
_PATIENCE = 8  # a slow BMC gets this multiple of its last answer's time, and in all of `deadlines.bmc`
_SHOWN = 80
_DIGITS = 9  # longest number of seconds that is parsed


@dataclass
class _Attempts:
    """History of one request.

    :ivar busy: status of the last answer, if the BMC reported busy.
    """

    what: str
    progress: Progress
    tried: list[str] = field(default_factory=list)
    busy: int | None = None


class RedfishConnection:
    """HTTP connection to one BMC, with login and retries.

    :param deadline: ends all requests. Only ending the session may take some seconds longer. `deadlines.bmc` is
        extended for a slow BMC, as long as it answers.
    :param timeout: seconds without any answer until a BMC counts as unreachable, even before the deadline.
    """

    def __init__(
        self, address: BmcAddress, login: BmcLogin, http: Http, deadline: Deadline, *, timeout: float, pace: RateLimit
    ) -> None:
        self.address = address
        self.deadline = deadline
        self.sessions = SESSIONS
        self._granted = deadline
        self._answer_seconds = 0.0
        self._http = http
        self._timeout = timeout
        self._pace = pace
        self.authorization = Authorization(address, login, http, deadline.run, sessions=lambda: self.sessions)
        self._secrets = (login.password,)
        self._concealed = b""
        self._busy: frozenset[str] = frozenset()
        self._reached = False

    def learn(self, *, busy: Iterable[str] = (), full: Iterable[str] = ()) -> None:
        """Add message keys by which this BMC reports "busy" and "no free session"."""
        self._busy |= frozenset(busy)
        self.authorization.learn(full)

    def conceal(self, secret: str) -> None:
        """Remove a text from the answers to changes, because some BMCs repeat the request in their messages."""
        self._concealed = secret.encode()

    def describe(self, answer: Answer) -> str:
        """Format an answer without secrets."""
        return describe(answer, self._secrets)

    def get(self, path: str, *, public: bool = False) -> Answer:
        """Read a resource.

        :param public: send no credentials, for the service root.
        :raises BmcError: any failure, including a refusal by the BMC.
        """
        answer = self.request("GET", path, f"read {path}", public=public)
        if not answer.ok:
            raise self.refusal(answer, f"does not return {path}")
        return answer

    def request(
        self,
        method: str,
        path: str,
        what: str,
        *,
        body: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        repeatable: bool = True,
        public: bool = False,
        final: tuple[int, ...] = (),
    ) -> Answer:
        """Send a request and return the answer, whatever its status except 401 and 403.

        A `repeatable` request is repeated until the deadline if its answer is lost or the BMC is busy. Any other
        request is sent once: after TIMEOUT it may have taken effect.

        :param what: the request's name, for errors.
        :param final: statuses that are returned at once, which may include 403.
        :raises BmcError: TIMEOUT, UNREACHABLE, CERTIFICATE, AUTH, PRIVILEGE, NO_SLOT, PROTOCOL.
        """
        if not is_path(path):
            raise failure(
                self.address,
                BmcFault.PROTOCOL,
                "returned an invalid path",
                tried=(ascii(what)[1:-1][:_SHOWN],),
                seen=ascii(path)[:_SHOWN],
            )
        first = self.deadline.within(self._timeout)
        attempts = _Attempts(what, Progress(f"its BMC answers: {what}", self.deadline, self.address.host))
        not_repeated = final if method == "GET" else (*final, *_MAYBE_DONE)
        while not (limit := self.deadline if self._reached else first).passed:
            self._pace.wait(self.deadline.run, self.address.host)
            once = limit.within(max(_ANSWER, limit.remaining / 2))
            try:
                own = {} if public else self.authorization.headers(once, attempts.tried)
                answer = self._exchange(method, path, {**(headers or {}), **own}, body, once)
            except LoginLater as later:
                answer = later.answer
            except CertificateRefused as refused:
                raise untrusted(self.address, refused) from None
            except Unreachable as error:
                self._await_restart(error, attempts, limit)
                continue
            except (Silence, Hangup, Garbled) as error:
                if attempts.busy and limit.passed and once.seconds < _ANSWER:
                    break  # the deadline has cut off this request, which is no sign of silence
                self._pause_after_loss(error, attempts, limit, repeatable=repeatable)
                continue
            self._reached = True
            if not self._is_admitted(answer, attempts, public=public, final=final):
                public = False  # against the standard, some BMCs require a login for the service root
            elif not repeatable or answer.status in not_repeated or not self._pause_if_busy(answer, attempts):
                return answer
        raise self._unanswered(what, attempts.tried, f" within {limit}", attempts.busy)

    def _await_restart(self, error: Unreachable, attempts: _Attempts, limit: Deadline) -> None:
        """Pause after a failed connection. Only a BMC that has answered before counts as restarting."""
        attempts.tried.append(f"connect: {error}")
        if not self._reached:
            raise failure(
                self.address, BmcFault.UNREACHABLE, "does not answer", tried=attempts.tried, seen=str(error)
            ) from None
        attempts.progress.waiting(str(error))
        self._wait(_PAUSE, limit)

    def _pause_after_loss(self, error: Exception, attempts: _Attempts, limit: Deadline, *, repeatable: bool) -> None:
        """Pause after a lost answer. Raise a BmcError if the request is not to be sent again."""
        attempts.tried.append(f"{attempts.what}: {error}")
        attempts.busy = None
        if not repeatable:
            raise self._unanswered(attempts.what, attempts.tried, "; it may have taken effect") from None
        if isinstance(error, Garbled):
            raise failure(
                self.address, BmcFault.PROTOCOL, "does not support Redfish", tried=attempts.tried, seen=str(error)
            ) from None
        attempts.progress.waiting(str(error))
        self._wait(_PAUSE, limit)

    def _is_admitted(self, answer: Answer, attempts: _Attempts, *, public: bool, final: tuple[int, ...]) -> bool:
        """Tell the login how it has fared. Return False if the request needs another one.

        :raises BmcError: AUTH, PRIVILEGE.
        """
        if answer.status == 401:
            if not public:
                self.authorization.refused(answer, attempts.tried)
            return False
        if not public and answer.status < 500 and answer.status not in BUSY_CODES:
            self.authorization.accepted()
        if answer.status == _FORBIDDEN and _FORBIDDEN not in final:
            raise self.refusal(answer, f"refuses to {attempts.what}")
        return True

    def _pause_if_busy(self, answer: Answer, attempts: _Attempts) -> bool:
        """Wait as long as a busy BMC asks. Return False if it is not busy, or the deadline would pass."""
        pause = self.retry_after(answer)
        if pause is None or pause >= self.deadline.remaining:
            return False
        reason = self.describe(answer)
        attempts.tried.append(f"{attempts.what}: {reason}")
        attempts.busy = answer.status if answer.status in BUSY_CODES else None
        attempts.progress.waiting(reason)
        self._wait(pause, self.deadline)
        return True

    def _exchange(
        self, method: str, path: str, headers: Mapping[str, str], body: Mapping[str, Any] | None, limit: Deadline
    ) -> Answer:
        """Send a request once, and note how long its answer takes."""
        clock = self.deadline.run.clock
        sent = clock()
        answer = self._http.exchange(method, path, headers=headers, body=body, limit=limit)
        self._answer_seconds = clock() - sent
        if answer.ok and self._answer_seconds >= _SLOW:
            self.authorization.delay = self._answer_seconds
            if "deadlines.bmc" in self._granted.setting:
                self._extend_deadline()
        if self._concealed and method != "GET":
            return replace(answer, body=answer.body.replace(self._concealed, b"(hidden)"))
        return answer

    def _extend_deadline(self) -> None:
        granted = self._granted
        start = granted.at - granted.seconds
        end = min(granted.run.clock() + _PATIENCE * self._answer_seconds, start + _PATIENCE * granted.seconds)
        if end > self.deadline.at:
            self.deadline = Deadline(end, end - start, granted.run, f"{granted.setting}, extended")

    @contextmanager
    def cleaning_up(self) -> Iterator[None]:
        """Give the block a deadline of its own, so that it can undo a change after a timeout or Ctrl-C."""
        usual = self.deadline, self._granted
        seconds = max(_CLEAN_UP, _PATIENCE * self.authorization.delay)
        self.deadline = self._granted = Run(clock=self.deadline.run.clock).deadline(seconds)
        try:
            yield
        finally:
            self.deadline, self._granted = usual

    def refusal(self, answer: Answer, what: str, fault: BmcFault = BmcFault.COMMAND) -> BmcError:
        """Make the error for a refusal."""
        if answer.status in BUSY_CODES:
            fault = BmcFault.TIMEOUT
        elif answer.status == _FORBIDDEN:
            fault = BmcFault.PRIVILEGE
        return refusal(self.address, answer, fault, what, secrets=self._secrets)

    def retry_after(self, answer: Answer) -> float | None:
        """Return the seconds after which the BMC may accept the request. None if it has accepted or refused it."""
        if answer.status in _NOT_NOW or (not answer.ok and names_any(answer, self._busy)):
            return _pause_of(answer)
        return None

    def _wait(self, seconds: float, limit: Deadline) -> None:
        self.deadline.run.pause(min(seconds, max(0.0, limit.remaining)), host=self.address.host)

    def _unanswered(self, what: str, tried: list[str], how: str, busy: int | None = None) -> BmcError:
        """Make the error for a missing answer.

        :param busy: status of the last answer, if the BMC reported busy.
        """
        seen = tried[-1] if tried else "nothing was sent; the deadline had passed"
        words = f"is busy: no result of {what}{how}" if busy else f"no answer to {what}{how}"
        cure = None if busy else more_time(self._granted, self._granted, self._answer_seconds)
        return failure(self.address, BmcFault.TIMEOUT, words, tried=tried, seen=seen, code=busy, next_step=cure)

    def close(self) -> None:
        """End session and connection. Never raises; may be called again."""
        try:
            self.authorization.close()
        finally:
            self._http.close()


def untrusted(address: BmcAddress, refused: CertificateRefused) -> BmcError:
    """Make the error for an untrusted certificate or cipher."""
    if isinstance(refused, CipherRefused):
        return _no_cipher(address, refused)
    seen = f"fingerprint {refused.seen}" if refused.seen else "no certificate"
    if refused.pinned:
        seen += f", pinned {refused.pinned}"
    next_step = _pin(address, refused.seen) if refused.seen else None
    return failure(
        address, BmcFault.CERTIFICATE, refused.reason, tried=("TLS handshake",), seen=seen, next_step=next_step
    )


def _pin(address: BmcAddress, fingerprint: str) -> str:
    """Return the edit that trusts a certificate, after a person has compared it."""
    return (
        f"if the BMC's console shows the same fingerprint, set `hosts.{address.host}.bmc.fingerprint: {fingerprint}` "
        "in the inventory. If it shows another one, another device answers. With a certificate of your authority, set "
        "bmc.ca instead"
    )


def _no_cipher(address: BmcAddress, refused: CipherRefused) -> BmcError:
    tried = (f"TLS handshake: {refused.reason}",)
    if not refused.cipher:
        return failure(
            address,
            BmcFault.SUITE,
            "has no TLS version and cipher that is supported here",
            tried=tried,
            seen=refused.reason,
            next_step=f"set `hosts.{address.host}.bmc.protocol: ipmi` in the inventory, or update the BMC's firmware",
        )
    return failure(
        address,
        BmcFault.CERTIFICATE,
        f"has only an outdated TLS cipher ({refused.cipher}), which is used only with a pinned certificate",
        tried=tried,
        seen=f"fingerprint {refused.seen}",
        next_step=f"{_pin(address, refused.seen)}. Or update the BMC's firmware",
    )


def _pause_of(answer: Answer) -> float:
    """Return the seconds requested by Retry-After, which is a number of seconds or a date (RFC 9110)."""
    asked = answer.headers.get("retry-after", "").strip()
    if asked.isascii() and asked.isdigit():
        return float(asked[:_DIGITS]) or _PAUSE
    try:
        # Compared with the BMC's own clock, which may be wrong.
        until, now = (parsedate_to_datetime(text) for text in (asked, answer.headers.get("date", "")))
        return max(_PAUSE, (until - now).total_seconds())
    except TypeError, ValueError, OverflowError:
        return _PAUSE


_PRECONDITION = (412, 428)
_TAGS = 2  # attempts with an ETag


class Asks(Protocol):
    def request(
        self, method: str, path: str, what: str, *, body: Mapping[str, Any], headers: Mapping[str, str]
    ) -> Answer:
        """Send a request and return the answer, whatever its status."""


def patch(
    connection: Asks, what: str, read: Callable[[], tuple[Mapping[str, Any], str, str]], tried: list[str]
) -> Answer:
    """Write a change. If its ETag was outdated, read again and repeat; at last without the ETag.

    Some BMCs refuse every ETag, even the one that they have just returned. Others demand `If-Match` for a resource
    that has no ETag, and get `*`.

    :param what: the change's name, for errors.
    :param read: returns the body to write, its path, and the current ETag.
    :param tried: receives an attempt that was refused for its ETag.
    :raises BmcError: see :meth:`RedfishConnection.request`.
    """
    refused: list[str] = []
    while True:
        body, path, tag = read()
        # By the standard a weak ETag never matches. Some BMCs accept it without the prefix.
        matched = (tag.removeprefix("W/") or "*") if tag in refused else tag
        last = len(refused) == _TAGS
        headers = {"If-Match": matched} if matched and not last else {}
        answer = connection.request("PATCH", path, f"write the {what}", body=body, headers=headers)
        if answer.status not in _PRECONDITION or last:
            return answer
        tried.append(f"{what} with ETag {matched or 'none'}: {describe(answer)}")
        refused.append(tag)
