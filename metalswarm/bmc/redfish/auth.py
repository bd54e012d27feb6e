"""Authentication for Redfish: Basic for the first requests, then a session."""

import base64
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Any
from urllib.parse import urljoin, urlsplit

from metalswarm.bmc.errors import Unlicensed, advice, failure
from metalswarm.bmc.redfish.http import Answer, Garbled, Hangup, Http, Silence, is_path, is_sendable, object_at
from metalswarm.bmc.redfish.tls import CertificateRefused
from metalswarm.bmc.rmcp.udp import Unreachable
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline, Run

MUST_CHANGE = frozenset({"PasswordChangeRequired"})
"""Message keys of the Base registry for "change the password before anything else"."""

SLOT_MESSAGES = frozenset({"SessionLimitExceeded"})
"""Message keys of the Base registry (DSP8011) for "no free session"."""

_GET_LICENSE = (
    "install the license on the BMC's web page {page}. To use IPMI instead, enable it there and set "
    "`hosts.{host}.bmc.protocol: ipmi` in the inventory"
)

_SHOWN = 200
_LEFT_OUT = "(the password)"


def describe(answer: Answer, secrets: Collection[str] = ()) -> str:
    """Format an answer: its status and the BMC's messages.

    :param secrets: passwords to remove from the messages, because some BMCs repeat them.
    """
    texts = [text for message in _messages(answer) if (text := _text(message, secrets))]
    text = "; ".join(dict.fromkeys(texts)) or _text(object_at(answer.json(), "error"), secrets)
    return f"HTTP {answer.status}" + (f" ({text[:_SHOWN]})" if text else "")


def needs_license(answer: Answer) -> bool:
    """Return True for a refusal with a vendor's key like OemLicenseNotPassed or LicenseKeyRequired."""
    return not answer.ok and any("License" in _key(message) for message in _messages(answer))


def refusal(
    address: BmcAddress,
    answer: Answer,
    fault: BmcFault,
    what: str,
    *,
    tried: Sequence[str] = (),
    secrets: Collection[str] = (),
) -> BmcError:
    """Make the error for a request that the BMC refused."""
    next_step, kind = None, BmcError
    if needs_license(answer):
        what = f"{'refuses the login' if fault is BmcFault.AUTH else what}: it needs a license"
        fault, next_step, kind = BmcFault.PRIVILEGE, advice(_GET_LICENSE, address), Unlicensed
    elif names_any(answer, MUST_CHANGE):
        what += ": its password must be changed first"
        next_step = (
            f"store a new password (user:password) with `pulumi config set --secret "
            f"metalswarm:bmc-{address.credentials}-new`, then run "
            f"`metalswarm bmc password {address.host} --to {address.credentials}-new`"
        )
    return failure(
        address,
        fault,
        what,
        tried=tried,
        seen=describe(answer, secrets),
        code=answer.status,
        next_step=next_step,
        kind=kind,
    )


def names_any(answer: Answer, keys: Collection[str]) -> bool:
    """Return True if the answer has one of these messages. `Base.1.8.SessionLimitExceeded` has the last part as key."""
    return any(_key(message) in keys for message in _messages(answer))


def argument_of(answer: Answer, keys: Collection[str]) -> str:
    """Return the first argument of the first message with one of these keys. Empty if none."""
    for message in _messages(answer):
        if _key(message) in keys:
            arguments = message.get("MessageArgs")
            if isinstance(arguments, list) and arguments and isinstance(arguments[0], str):
                return arguments[0]
    return ""


def _messages(answer: Answer) -> Iterator[dict[str, Any]]:
    data = answer.json()
    for holder in (object_at(data, "error"), data):
        messages = holder.get("@Message.ExtendedInfo")
        for message in messages if isinstance(messages, list) else ():
            if isinstance(message, dict):
                yield message


def _key(message: dict[str, Any]) -> str:
    named = message.get("MessageId")
    return named.rpartition(".")[2] if isinstance(named, str) else ""


def _text(message: dict[str, Any], secrets: Collection[str]) -> str:
    for key in ("Message", "message", "MessageId", "code"):
        value = message.get(key)
        if value and isinstance(value, str | int):
            text = str(value)
            # Replace the longest first: one secret may contain another.
            for secret in sorted(filter(None, secrets), key=len, reverse=True):
                text = text.replace(secret, _LEFT_OUT)
            return " ".join(text.split())
    return ""


SESSIONS = "/redfish/v1/SessionService/Sessions"
"""Default path of a BMC's sessions."""

# Requests with Basic authentication before a session, which costs two requests, is worth it.
_BASIC_REQUESTS = 2
# Seconds for ending a session, even after the deadline. A BMC that does not answer causes no error.
_LOGOUT = 3.0
_UNAUTHORIZED, _FORBIDDEN = 401, 403
_BUSY = (429, 503)


class LoginLater(Exception):
    """The BMC is too busy for a login; the request was not sent.

    :ivar answer: its answer, with the time to wait.
    """

    def __init__(self, answer: Answer) -> None:
        self.answer = answer
        super().__init__(describe(answer))


class Authorization:
    """Headers that authenticate each request. Opens at most one session; :meth:`close` ends it.

    A BMC counts each refused password and may lock the account. So Basic authentication is used first only if the BMC
    offers it, and a password that was refused in one way is not sent in another.

    :param run: receives progress messages, and has the clock.
    :param sessions: returns the path of the BMC's sessions.
    :ivar offers_basic: the BMC asks for Basic authentication; None if unknown.
    :ivar delay: seconds that a slow BMC needs for an answer; 0 for others.
    """

    def __init__(
        self, address: BmcAddress, login: BmcLogin, http: Http, run: Run, *, sessions: Callable[[], str]
    ) -> None:
        self._address = address
        self._login = login
        self._http = http
        self._run = run
        self._sessions = sessions
        self._full = SLOT_MESSAGES
        self.offers_basic: bool | None = None
        self.delay = 0.0
        self._basic_works = False
        self._requests = 0
        self._no_session: tuple[BmcFault, str] | None = None
        self._renewed = False
        self._token = ""
        self._session = ""

    def learn(self, full: Iterable[str]) -> None:
        """Add message keys by which this BMC reports "no free session"."""
        self._full |= frozenset(full)

    def headers(self, limit: Deadline, tried: list[str]) -> dict[str, str]:
        """Return the headers for the next request. Opens a session after the first few requests.

        :raises BmcError: AUTH, NO_SLOT, TIMEOUT or PROTOCOL, if Basic authentication is not possible either.
        :raises Unreachable: no connection; nothing was sent.
        :raises CertificateRefused: untrusted certificate; nothing was sent.
        :raises LoginLater: the BMC is busy; nothing was sent.
        """
        if self.offers_basic is None:
            self.offers_basic = self._ask_for_basic(limit)
        enough = self._requests >= _BASIC_REQUESTS or not self.offers_basic
        if enough and not self._token and not self._no_session:
            self._open(limit, tried)
        if self._token:
            return {"X-Auth-Token": self._token}
        self._requests += 1
        return self._password()

    def accepted(self) -> None:
        """Record that the BMC accepted the last request's authentication."""
        self._renewed = False
        self._basic_works = self._basic_works or not self._token

    def refused(self, answer: Answer, tried: list[str]) -> None:
        """Handle status 401: prepare other headers for the next attempt, or raise.

        An expired session is replaced once. A refused password is not repeated.

        :raises BmcError: AUTH, or the reason why there is no session, if Basic authentication was only tried instead.
        """
        if self._token:
            tried.append("the session has expired")
            self._end()
            if self._renewed:
                raise self._auth_error(answer, tried, "refuses a session that it has just opened")
            self._renewed = True
            return
        tried.append(f"Basic authentication: {self._describe(answer)}")
        if self._no_session and not self._basic_works and not self.offers_basic:
            fault, seen = self._no_session
            if fault is not BmcFault.PROTOCOL:
                raise failure(self._address, fault, "opens no session", tried=tried, seen=seen)
        raise self._auth_error(answer, tried)

    def close(self) -> None:
        """End the session within its own time limit. Never raises; may be called again."""
        if self._token or self._session:
            self._end()

    def _password(self) -> dict[str, str]:
        pair = f"{self._login.user}:{self._login.password}".encode()
        return {"Authorization": "Basic " + base64.b64encode(pair).decode()}

    def _ask_for_basic(self, limit: Deadline) -> bool:
        """Request a protected resource without credentials. The refusal names Basic authentication if it is offered."""
        answer = self._http.exchange("GET", self._sessions(), headers={}, body=None, limit=limit)
        if answer.status in _BUSY:
            raise LoginLater(answer)
        return "basic" in answer.headers.get("www-authenticate", "").lower()

    def _open(self, limit: Deadline, tried: list[str]) -> None:
        body = {"UserName": self._login.user, "Password": self._login.password}
        sessions = self._sessions()
        try:
            answer = self._http.exchange("POST", sessions, headers={}, body=body, limit=limit)
        except (Silence, Hangup, Garbled) as error:
            # A session may exist whose id was lost with the answer. Do not open another one.
            tried.append(f"open a session: {error}")
            return self._use_basic(BmcFault.TIMEOUT, str(error))
        if answer.ok and (token := answer.headers.get("x-auth-token")):
            self._session = session_path(answer, sessions)
            if is_sendable(token):
                self._token = token
                return None
            self._end()
            tried.append("open a session: its token is not valid in a header")
            return self._use_basic(BmcFault.PROTOCOL, "invalid token")
        seen = self._describe(answer)
        tried.append(f"open a session: {seen}")
        if names_any(answer, self._full):
            return self._use_basic(BmcFault.NO_SLOT, seen)
        if answer.status in _BUSY and not self._basic_works:
            raise LoginLater(answer)
        if answer.status in (_UNAUTHORIZED, _FORBIDDEN) and not self._basic_works:
            raise self._auth_error(answer, tried)
        return self._use_basic(BmcFault.PROTOCOL, seen)

    def _use_basic(self, fault: BmcFault, seen: str) -> None:
        """Continue with Basic authentication, because the BMC opens no session. It may work without being offered."""
        self._no_session = (fault, seen)
        self._run.progress(f"{self._address.host}: its BMC opens no session ({seen}); using Basic authentication")

    def _end(self) -> None:
        token, session = self._token, self._session
        self._token = self._session = ""
        # Use a new run: the session must end even if this run is cancelled or its deadline has passed.
        limit = Run(clock=self._run.clock).deadline(_LOGOUT + self.delay)
        ways = [{"X-Auth-Token": token}] if token else []
        if self._basic_works:
            ways.append(self._password())
        gone, seen = False, "the BMC did not return its path"
        try:
            for way in ways if session else ():
                answer = self._http.exchange("DELETE", session, headers=way, body=None, limit=limit)
                gone, seen = answer.ok or answer.status in (404, 410), self._describe(answer)
                if answer.status not in (_UNAUTHORIZED, _FORBIDDEN):
                    break
        except (Unreachable, CertificateRefused, Silence, Hangup, Garbled, BmcError) as error:
            gone, seen = False, str(error)
        if not gone:
            self._run.progress(
                f"{self._address.host}: could not end the session on its BMC ({seen}); it expires when idle"
            )

    def _describe(self, answer: Answer) -> str:
        return describe(answer, secrets=(self._login.password,))

    def _auth_error(self, answer: Answer, tried: list[str], what: str = "") -> BmcError:
        what = what or f"wrong user or password (credential profile '{self._address.credentials}')"
        return refusal(self._address, answer, BmcFault.AUTH, what, tried=tried, secrets=(self._login.password,))


def session_path(answer: Answer, sessions: str = SESSIONS) -> str:
    """Return the path of the new session. Empty if the answer has none.

    :param sessions: the path of the POST request. The header may hold a URL, a path, or a relative path.
    """
    for named in (answer.headers.get("location"), answer.json().get("@odata.id")):
        try:
            path = urlsplit(urljoin(sessions, named)).path if named and isinstance(named, str) else ""
        except ValueError:
            continue
        if is_path(path):
            return path
    return ""
