"""BMC users and their passwords over IPMI (IPMI 2.0 sections 22.27 to 22.30)."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace

from metalswarm.bmc.errors import SET_BY_HAND, advice, failure
from metalswarm.bmc.interface import PasswordResult
from metalswarm.bmc.ipmi.commands import BUSY, describe
from metalswarm.bmc.limits import RateLimit
from metalswarm.bmc.rmcp.packets import Reply, Request
from metalswarm.bmc.rmcp.session import NoReply, Session
from metalswarm.bmc.rmcp.udp import Unreachable
from metalswarm.errors import BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline

LONGEST_PASSWORD = 20
FIRST_USER = 1
MOST_USERS = 63
TEST_FAILED = frozenset({0x80, 0x81})  # wrong password, or stored in the other size

_SHORT_PASSWORD = 16
_SET, _TEST = 2, 3
# Access of the first user on the current channel (0Eh). Its answer begins with the maximum number of users.
GET_USER_ACCESS = Request(0x06, 0x44, bytes((0x0E, FIRST_USER)))


def decode_user_count(data: bytes) -> int:
    return data[0] & MOST_USERS


def get_user_name(user: int) -> Request:
    return Request(0x06, 0x46, bytes((user,)))


def decode_user_name(data: bytes) -> str:
    """Decode a user name of 16 bytes. Some BMCs leave old bytes behind the first zero."""
    return data[:16].split(b"\0")[0].decode("latin-1")


def set_password(user: int, password: str) -> Request:
    """Make a Set User Password request. Safe to repeat."""
    return _password(user, _SET, password)


def test_password(user: int, password: str) -> Request:
    """Make a request that tests a password: completion code 0, or one of `TEST_FAILED`."""
    return _password(user, _TEST, password)


def _password(user: int, operation: int, password: str) -> Request:
    """Use the 16-byte form if the password fits, because every BMC supports it."""
    raw = password.encode()
    long = len(raw) > _SHORT_PASSWORD
    field = raw.ljust(LONGEST_PASSWORD if long else _SHORT_PASSWORD, b"\0")
    return Request(0x06, 0x47, bytes((user | (0x80 if long else 0), operation)) + field)


_ANSWER = 5.0
_BUSY_PAUSE = 0.5


@dataclass
class IpmiPasswordLogin:
    """Implementation of :class:`metalswarm.bmc.interface.PasswordLogin`.

    :ivar new_session: makes a session that is not logged in yet.
    :ivar timeout: seconds without an answer until a login fails.
    """

    address: BmcAddress
    new_session: Callable[[BmcAddress, BmcLogin], Session]
    deadline: Deadline
    timeout: float
    pace: RateLimit

    def login(self, profile: str, login: BmcLogin, *, timeout: float | None = None) -> IpmiAccount:
        """Log in once.

        :raises BmcError: see :meth:`Session.login`.
        """
        session = self.new_session(replace(self.address, credentials=profile), login)
        session.login(timeout=self.timeout if timeout is None else timeout)
        return IpmiAccount(self.address, login, session, self.deadline, self.pace)


class IpmiAccount:
    """Implementation of :class:`metalswarm.bmc.interface.Account`."""

    def __init__(
        self, address: BmcAddress, login: BmcLogin, session: Session, deadline: Deadline, pace: RateLimit
    ) -> None:
        self._address = address
        self._login = login
        self._session = session
        self._deadline = deadline
        self._pace = pace
        self._number = 0

    def ask(self, request: Request) -> Reply:
        """Send a request in this session only.

        :raises NoReply: no answer; the request may have taken effect.
        :raises Unreachable: the BMC's port is closed.
        """
        limit = self._deadline.within(_ANSWER)
        while True:
            self._pace.wait(self._deadline.run, self._address.host)
            reply = self._session.request(request, limit)
            if reply.code not in BUSY or limit.remaining <= _BUSY_PAUSE:
                return reply
            self._deadline.run.pause(_BUSY_PAUSE, host=self._address.host)

    def find(self) -> None:
        """Find the user by name. If several share the name, test the password."""
        named = [number for number in self._numbers() if self._name(number) == self._login.user]
        found = named
        if len(named) > 1:
            with suppress(NoReply, Unreachable):
                found = [n for n in named if not self.ask(test_password(n, self._login.password)).code]
        if len(found) != 1:
            raise failure(
                self._address,
                BmcFault.COMMAND,
                f"{'several users are' if named else 'no user is'} called {self._login.user}",
                seen=f"{len(named)} users with that name, {len(found)} of them with the current password",
                next_step=advice(SET_BY_HAND, self._address),
            )
        self._number = found[0]

    def put(self, password: str) -> PasswordResult:
        try:
            code = self.ask(set_password(self._number, password)).code
        except (NoReply, Unreachable) as error:
            return PasswordResult(None, str(error))
        return PasswordResult(code == 0, describe(code) if code else "accepted")

    def keeps(self, password: str) -> bool | None:
        try:
            code = self.ask(test_password(self._number, password)).code
        except NoReply, Unreachable:
            return None
        if code == 0:
            return True
        return False if code in TEST_FAILED else None

    def close(self) -> None:
        self._session.close()

    def _numbers(self) -> range:
        try:
            reply = self.ask(GET_USER_ACCESS)
        except NoReply, Unreachable:
            reply = None
        most = decode_user_count(reply.data) if reply and not reply.code and reply.data else MOST_USERS
        return range(FIRST_USER, most + 1)

    def _name(self, number: int) -> str:
        try:
            reply = self.ask(get_user_name(number))
        except NoReply, Unreachable:
            return ""
        return "" if reply.code else decode_user_name(reply.data)
