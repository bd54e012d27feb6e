"""BMC users and their passwords over Redfish (DSP0266, sessions; DSP0268, ManagerAccount)."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from metalswarm.bmc.errors import SET_BY_HAND, advice, failure
from metalswarm.bmc.interface import PasswordResult
from metalswarm.bmc.limits import RateLimit
from metalswarm.bmc.redfish.auth import (
    MUST_CHANGE,
    SLOT_MESSAGES,
    argument_of,
    describe,
    names_any,
    needs_license,
    refusal,
    session_path,
)
from metalswarm.bmc.redfish.connection import ROOT, patch, untrusted
from metalswarm.bmc.redfish.http import Answer, Garbled, Hangup, Http, Silence, is_sendable
from metalswarm.bmc.redfish.systems import link_to, member_paths
from metalswarm.bmc.redfish.tls import CertificateRefused
from metalswarm.bmc.rmcp.udp import Unreachable
from metalswarm.errors import BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline, Run

_ANSWER = 15.0
_LOGOUT = 3.0
_PAUSE = 2.0  # seconds before a BMC without a free session is tried again
# The answer or the connection was lost.
_LOST = (Silence, Hangup, Garbled, Unreachable, CertificateRefused)


@dataclass
class RedfishPasswordLogin:
    """Implementation of :class:`metalswarm.bmc.interface.PasswordLogin`. Each login opens a session.

    :ivar new_http: makes a new connection.
    :ivar timeout: seconds without an answer or a free session until a login fails.
    """

    address: BmcAddress
    new_http: Callable[[], Http]
    deadline: Deadline
    timeout: float
    pace: RateLimit

    def login(self, profile: str, login: BmcLogin, *, timeout: float | None = None) -> RedfishAccount:
        """Log in once.

        :raises BmcError: AUTH at the first refusal; NO_SLOT or TIMEOUT at the timeout; UNREACHABLE, CERTIFICATE,
            PROTOCOL.
        """
        address = replace(self.address, credentials=profile)
        account = RedfishAccount(address, login, self.new_http(), self.deadline, self.pace)
        try:
            account.open(self.deadline.within(self.timeout if timeout is None else timeout))
        except BaseException:
            account.close()
            raise
        return account


class RedfishAccount:
    """Implementation of :class:`metalswarm.bmc.interface.Account`."""

    def __init__(self, address: BmcAddress, login: BmcLogin, http: Http, deadline: Deadline, pace: RateLimit) -> None:
        self._address = address
        self._login = login
        self._http = http
        self._deadline = deadline
        self._pace = pace
        self._root: dict[str, Any] = {}
        self._token = ""
        self._session = ""
        self._path = ""

    def open(self, limit: Deadline) -> None:
        """Open the session. A refused password is not sent again."""
        tried: list[str] = []
        fault, seen = BmcFault.TIMEOUT, ""
        while not limit.passed:
            try:
                self._root = self._root or self.ask("GET", ROOT, limit=limit).json()
                sessions = link_to(self._root, "Links", "Sessions") or f"{ROOT}SessionService/Sessions"
                body = {"UserName": self._login.user, "Password": self._login.password}
                answer = self.ask("POST", sessions, body=body, limit=limit)
            except CertificateRefused as refused:
                raise untrusted(self._address, refused) from None
            except Unreachable as error:
                raise failure(
                    self._address, BmcFault.UNREACHABLE, "does not answer", tried=tried, seen=str(error)
                ) from None
            except (Silence, Hangup, Garbled) as error:
                # The BMC may have opened a session whose id was lost. It expires when idle.
                tried.append(f"open a session: {error}")
                if seen and limit.passed:  # the last attempt had too little time, so the earlier answer is the cause
                    break
                raise failure(
                    self._address, BmcFault.TIMEOUT, "no answer to a login", tried=tried, seen=str(error)
                ) from None
            seen = describe(answer, (self._login.password,))
            tried.append(f"open a session: {seen}")
            if answer.ok and is_sendable(token := answer.headers.get("x-auth-token", "")) and token:
                self._token, self._session = token, session_path(answer, sessions)
                return
            self._check_license(answer, "refuses the login")
            fault = self._fault(answer)
            if fault not in (BmcFault.NO_SLOT, BmcFault.TIMEOUT):
                break
            self._deadline.run.pause(min(_PAUSE, max(0.0, limit.remaining)), host=self._address.host)
        words = f"wrong user or password (credential profile '{self._address.credentials}')"
        what = words if fault is BmcFault.AUTH else "opens no session"
        raise failure(self._address, fault, what, tried=tried, seen=seen)

    def _check_license(self, answer: Answer, what: str) -> None:
        if needs_license(answer):
            raise refusal(self._address, answer, BmcFault.PRIVILEGE, what, secrets=(self._login.password,))

    def _fault(self, answer: Answer) -> BmcFault:
        if names_any(answer, SLOT_MESSAGES):
            return BmcFault.NO_SLOT
        if answer.status in (429, 503):
            return BmcFault.TIMEOUT
        return BmcFault.AUTH if answer.status in (401, 403) else BmcFault.PROTOCOL

    def ask(
        self,
        method: str,
        path: str,
        *,
        body: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        limit: Deadline | None = None,
    ) -> Answer:
        """Send a request once, in this session only.

        :raises Silence, Hangup, Garbled: no valid answer; the request may have taken effect.
        :raises Unreachable: no connection.
        :raises CertificateRefused: nothing was sent.
        """
        self._pace.wait(self._deadline.run, self._address.host)
        own = {"X-Auth-Token": self._token} if self._token else {}
        return self._http.exchange(
            method, path, headers={**(headers or {}), **own}, body=body, limit=limit or self._deadline.within(_ANSWER)
        )

    def get(self, path: str) -> Answer:
        """Call :meth:`ask` for a resource."""
        answer = self.ask("GET", path)
        self._check_license(answer, f"does not return {path}")
        return answer

    def request(
        self,
        method: str,
        path: str,
        what: str,
        *,
        body: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Answer:
        """Call :meth:`ask` with the arguments of :func:`patch`."""
        return self.ask(method, path, body=body, headers=headers)

    def find(self) -> None:
        """Find the account by name. If the BMC demands a password change first, use the account named in its answer."""
        names: list[str] = []
        try:
            service = self.ask("GET", link_to(self._root, "AccountService") or f"{ROOT}AccountService")
            self._check_license(service, "does not list its users")
            if names_any(service, MUST_CHANGE):
                self._path = argument_of(service, MUST_CHANGE)
            else:
                self._path = self._look_through(service, names)
        except _LOST as error:
            raise failure(
                self._address,
                BmcFault.TIMEOUT,
                "does not list its users",
                tried=("read AccountService",),
                seen=str(error),
            ) from None
        if not self._path:
            known = ", ".join(names) or describe(service)
            raise failure(
                self._address,
                BmcFault.COMMAND,
                f"does not have exactly one user called {self._login.user}",
                seen=f"users: {known}",
                next_step=advice(SET_BY_HAND, self._address),
            )

    def _look_through(self, service: Answer, names: list[str]) -> str:
        collection = link_to(service.json(), "Accounts")
        found: list[str] = []
        for path in member_paths(self, collection) if collection else ():
            name = str(self.get(path).json().get("UserName") or "")
            names += [name] if name else []
            found += [path] if name == self._login.user else []
        return found[0] if len(found) == 1 else ""

    def put(self, password: str) -> PasswordResult:
        def wanted() -> tuple[Mapping[str, Any], str, str]:
            account = self.ask("GET", self._path)
            return {"Password": password}, self._path, account.headers.get("etag", "")

        try:
            answer = patch(self, "password", wanted, [])
        except _LOST as error:
            return PasswordResult(None, str(error))
        # Some BMCs repeat a refused value.
        answered = describe(answer, (password, self._login.password))
        return PasswordResult(answer.ok, "accepted" if answer.ok else answered)

    def keeps(self, password: str) -> bool | None:
        """Return None: Redfish never shows a password."""
        return None

    def close(self) -> None:
        token, session = self._token, self._session
        self._token = self._session = ""
        try:
            if token:
                # Use a new run: the session must end even if this run is cancelled or its deadline has passed.
                limit = Run(clock=self._deadline.run.clock).deadline(_LOGOUT)
                with suppress(*_LOST):
                    self._http.exchange("DELETE", session, headers={"X-Auth-Token": token}, body=None, limit=limit)
        finally:
            self._http.close()
