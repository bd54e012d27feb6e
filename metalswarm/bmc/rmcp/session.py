"""RMCP+ session: login, requests, close. Used by one thread at a time."""

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from metalswarm.bmc.errors import advice, failure, more_time
from metalswarm.bmc.rmcp import login as rakp
from metalswarm.bmc.rmcp.login import Handshake, LoginRefused, NoAnswer, Privilege, Status, close_session, resend_times
from metalswarm.bmc.rmcp.packets import (
    SUITES,
    CipherSuite,
    FrameRejected,
    Reply,
    Request,
    SessionKeys,
    decode_reply,
    encode_request,
    seal,
    unseal,
)
from metalswarm.bmc.rmcp.udp import Endpoint, UdpWire, Unreachable
from metalswarm.errors import BUSY_CODES, BmcError, BmcFault
from metalswarm.logs.debug_log import logged
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline

_FAULTS: dict[int, tuple[BmcFault, str]] = {
    Status.NO_RESOURCES: (BmcFault.NO_SLOT, "has no free session"),
    Status.NO_RESOURCES_FOR_ROLE: (BmcFault.NO_SLOT, "has no free session for this privilege"),
    Status.INVALID_AUTHENTICATION: (BmcFault.SUITE, "refuses the cipher suite"),
    Status.INVALID_INTEGRITY: (BmcFault.SUITE, "refuses the cipher suite"),
    Status.INVALID_CONFIDENTIALITY: (BmcFault.SUITE, "refuses the cipher suite"),
    Status.NO_SUITE_MATCH: (BmcFault.SUITE, "refuses the cipher suite"),
    Status.INVALID_ROLE: (BmcFault.PRIVILEGE, "refuses this user the privilege operator"),
    Status.ROLE_REFUSED: (BmcFault.PRIVILEGE, "refuses this user the privilege operator"),
    Status.INVALID_NAME_LENGTH: (BmcFault.AUTH, "refuses the length of the user name"),
    Status.UNAUTHORIZED_NAME: (BmcFault.AUTH, "does not know the user"),
    Status.INVALID_CHECK_VALUE: (BmcFault.AUTH, "wrong password"),
}

# A BMC reports a locked account as an unknown user.
_LOCKED = (
    "look at the user of credential profile '{profile}' on the BMC's web page {page}: the account may be locked after "
    "wrong passwords. Unlock it, or wait until the lock ends (mostly 5 to 30 minutes). If the BMC has no such user, "
)


def refusal(address: BmcAddress, refused: LoginRefused, tried: Sequence[str]) -> BmcError:
    """Make the error for a login that was refused with a status (table 13-15)."""
    fault, what = _FAULTS.get(refused.status, (BmcFault.PROTOCOL, "refuses the login"))
    if fault is BmcFault.AUTH:
        what += f" (credential profile '{address.credentials}')"
    error = failure(address, fault, what, tried=tried, seen=str(refused), code=refused.status)
    if refused.status == Status.UNAUTHORIZED_NAME:
        error.next_step = f"{advice(_LOCKED, address)}{error.next_step}"
    return error


def check_lengths(address: BmcAddress, name: bytes, password: bytes) -> None:
    """Refuse credentials that are too long for IPMI 2.0.

    :raises BmcError: AUTH.
    """
    for field, value, most in (("user name", name, rakp.NAME_BYTES), ("password", password, rakp.PASSWORD_BYTES)):
        if len(value) > most:
            raise failure(
                address,
                BmcFault.AUTH,
                f"{field} of credential profile '{address.credentials}' is {len(value)} bytes long; IPMI 2.0 allows at "
                f"most {most}",
            )


# Seconds to wait for a RAKP answer before the login starts over; BMCs handle repeated RAKP messages badly. The short
# waits suit a network that loses datagrams, every third, longer one a slow BMC. The wait is at least _RAKP_TIMES the
# BMC's fastest answer to a first login message.
_RAKP_WAIT = (0.7, 0.7, 1.5, 0.7, 0.7, 3.0)
_RAKP_TIMES = 2.0
# Some BMCs do not answer a cipher suite that they do not support. After these seconds the next one is tried. Each round
# of all suites takes twice as long as the last, because the BMC may only be slow.
_SUITE_WAIT = 4.5
# Others accept a suite and then fall silent. The next one is tried after so many logins; one may just be a lost packet.
_BROKEN_AFTER = 2
# Seconds to wait for the answer to a request that is sent only once.
_ONCE_WAIT = 3.0
_NO_SLOT_PAUSE = 2.0
_FORGOTTEN_PAUSE = 0.2
# Retries of a login that failed although the BMC knows the password; the cause is mostly a duplicated datagram.
_MIXED_UP = 2
_SET_PRIVILEGE = 0x3B
_CLOSED_TO_USER = {0x80, 0x81}
_BUSY_PAUSE = 0.5
# Seconds for which a BMC counts as busy after it has said so.
_STILL_BUSY = 15.0


class NoReply(Exception):
    """No usable answer in time. The request may have taken effect."""


@dataclass(frozen=True)
class FormerSession:
    """Closed session whose Close Session may have been lost, so that it may still use a slot on the BMC.

    :ivar sequence: sequence number of the last frame sent in it.
    """

    keys: SessionKeys
    bmc_id: int
    sequence: int


class Session:
    """Session on one BMC.

    :param endpoint: resolved `address`.
    :param deadline: ends the login and every request.
    :param suites: cipher suites in order of preference; the next is tried if one fails, but never after a wrong
        password, which would count twice towards a lockout.
    :param on_login: called with the suite that has worked.
    :param kg: the BMC key, if the BMC has one besides the user's password.
    :param random: source of random bytes; tests replace it.
    :ivar privilege: administrator, or operator if the BMC refuses that.
    :ivar guid: of the managed system, from the login (RAKP message 2, IPMI 2.0 section 13.21); empty before.
    :ivar former: sessions to close again after the next successful login.
    :ivar unanswered: seconds lost on cipher suites that got no answer, by number.
    """

    def __init__(
        self,
        address: BmcAddress,
        login: BmcLogin,
        endpoint: Endpoint,
        deadline: Deadline,
        *,
        suites: Sequence[CipherSuite] = SUITES,
        on_login: Callable[[CipherSuite], None] = lambda suite: None,
        kg: bytes | None = None,
        random: Callable[[int], bytes] = os.urandom,
    ) -> None:
        self._address = address
        self._name = login.user.encode()
        self._password = login.password.encode()
        self._kg = kg
        self._endpoint = endpoint
        self._deadline = deadline
        self._run = deadline.run
        self._suites = tuple(suites)
        self._on_login = on_login
        self._random = random
        self._tried: list[str] = []
        self._console_id = 0
        self._bmc_id = 0
        self._keys: SessionKeys | None = None
        self.guid = b""
        self._sequence = 0
        self._request_sequence = 0
        self.privilege = Privilege.ADMINISTRATOR
        self._quickest = 0.0
        self._busy = (0, 0.0)  # completion code and time of the last such answer
        self._wire: UdpWire | None = None
        self.former: list[FormerSession] = []
        self.unanswered: dict[int, float] = {}

    def __repr__(self) -> str:
        return f"Session({self._address.host}, {self._address.address} port {self._address.port})"

    @property
    def suite(self) -> CipherSuite | None:
        """The cipher suite of the open session."""
        return self._keys.suite if self._keys else None

    def login(self, *, timeout: float) -> None:
        """Open the session.

        :param timeout: seconds without an answer or a free session until the login fails, within the deadline.
        :raises BmcError: UNREACHABLE at once if the port is closed. AUTH, PRIVILEGE, SUITE at the first refusal.
            NO_SLOT and TIMEOUT at the timeout or the deadline.
        :raises Cancelled: the run was cancelled.
        """
        check_lengths(self._address, self._name, self._password)
        limit = self._deadline.within(timeout)
        try:
            self._wire = UdpWire(self._endpoint, self._run, self._address.host)
            with logged("ipmi", self._address.host, "login"):
                self._login(limit)
        except Unreachable as error:
            self.close()
            tried = [*self._tried, f"open a session, UDP port {self._address.port}"]
            raise failure(
                self._address, BmcFault.UNREACHABLE, "does not answer", tried=tried, seen=str(error)
            ) from None
        except BaseException:
            self.close()
            raise

    def _login(self, limit: Deadline) -> None:
        refused_slot: LoginRefused | None = None
        suites = list(self._suites)
        attempt = mixed_up = silent = broken = 0
        refusals: list[LoginRefused] = []
        while not limit.passed:
            wait = _RAKP_WAIT[attempt % len(_RAKP_WAIT)]
            attempt += 1
            title = f"login {attempt}, suite {suites[0].number}"
            began = self._run.clock()
            suite_wait = _SUITE_WAIT * 2.0 ** (silent // len(suites))
            if attempt == 1:  # a short deadline must leave time for the other suite
                suite_wait = min(suite_wait, limit.remaining / 2)
            try:
                self._attempt(suites[0], limit, wait, suite_wait if len(suites) > 1 else None)
                self._set_privilege(limit)
                self._close_former()
                self._on_login(suites[0])
                return
            except NoAnswer as error:
                self._tried.append(f"{title}: {error}")
                self._end()
                if error.before_suite:
                    silent += 1
                    suite = suites[0].number
                    self.unanswered[suite] = self.unanswered.get(suite, 0.0) + self._run.clock() - began
                broken += not error.before_suite
                if error.before_suite or broken == _BROKEN_AFTER:
                    suites.append(suites.pop(0))
            except LoginRefused as error:
                self._tried.append(f"{title}: {error}")
                self._end()
                if error.status in (Status.NO_RESOURCES, Status.NO_RESOURCES_FOR_ROLE):
                    refused_slot = error
                    self._run.pause(min(_NO_SLOT_PAUSE, max(0.0, limit.remaining)), host=self._address.host)
                elif error.status == Status.INVALID_SESSION:  # the BMC forgot the exchange
                    self._run.pause(_FORGOTTEN_PAUSE, host=self._address.host)
                elif error.mixed_up and mixed_up < _MIXED_UP:
                    mixed_up += 1
                elif error.status in (Status.INVALID_ROLE, Status.ROLE_REFUSED) and self.privilege > Privilege.OPERATOR:
                    self.privilege = Privilege.OPERATOR
                else:
                    refusals.append(error)
                    self._give_up_suite(suites, refusals)
        if refused_slot:
            raise refusal(self._address, refused_slot, self._tried)
        busy, said_at = self._busy
        # The deadline may cut off the last request. That is no sign of silence.
        if busy and limit.at - said_at < self.patience(_STILL_BUSY):
            raise failure(
                self._address,
                BmcFault.TIMEOUT,
                f"accepts the login but stays busy for {limit}",
                tried=self._tried,
                seen=f"Set Session Privilege Level: completion code {busy:#04x} (busy)",
                code=busy,
            )
        raise failure(
            self._address,
            BmcFault.TIMEOUT,
            f"no login within {limit}",
            tried=self._tried,
            seen=self._tried[-1] if self._tried else "nothing was sent; the deadline had passed",
            next_step=self.more_time(limit),
        )

    def _give_up_suite(self, suites: list[CipherSuite], refusals: Sequence[LoginRefused]) -> None:
        """Drop the first suite after its refusal. A BMC may grant other privileges with each suite.

        :raises BmcError: no suite is left, or the credentials are wrong.
        """
        errors = [refusal(self._address, refused, self._tried) for refused in refusals]
        if errors[-1].fault is BmcFault.AUTH:
            raise errors[-1] from None
        if len(suites) == 1:
            raise next((error for error in reversed(errors) if error.fault is not BmcFault.SUITE), errors[-1]) from None
        suites.pop(0)
        self.privilege = Privilege.ADMINISTRATOR

    def _attempt(self, suite: CipherSuite, limit: Deadline, wait: float, open_wait: float | None) -> None:
        assert self._wire
        handshake = Handshake(self._wire, suite, self.privilege, self._name, self._password, self._kg, self._random)
        try:
            self._keys = handshake.run(limit, lambda first: self._rakp_wait(wait, first), open_wait=open_wait)
            self.guid = handshake.guid
        except BaseException:
            handshake.abandon()
            raise
        self._console_id, self._bmc_id, self._sequence = handshake.console_id, handshake.bmc_id, 0

    def _rakp_wait(self, least: float, first: float) -> float:
        """Compute the seconds to wait for a RAKP answer.

        :param first: seconds until the first message was answered, repetitions included.
        """
        self._quickest = min(self._quickest or first, first)
        return self.patience(least)

    def patience(self, least: float) -> float:
        """Return the seconds to wait for an answer: `least`, or more if the BMC is slow."""
        return max(least, _RAKP_TIMES * self._quickest)

    def more_time(self, limit: Deadline) -> str | None:
        """Return the next step after a timeout of a slow BMC. None for one that is not slow."""
        return more_time(limit, self._deadline, self._quickest)

    def _set_privilege(self, limit: Deadline) -> None:
        while True:
            try:
                reply = self._exchange(
                    Request(0x06, _SET_PRIVILEGE, bytes((self.privilege,))), limit.within(self.patience(_ONCE_WAIT))
                )
            except NoReply:
                raise NoAnswer("no answer to Set Session Privilege Level") from None
            if reply.code == 0:
                return
            self._tried.append(f"Set Session Privilege Level {self.privilege.name.lower()}: code {reply.code:#04x}")
            if reply.code in BUSY_CODES:
                self._busy = (reply.code, self._run.clock())
                self._run.pause(_BUSY_PAUSE, host=self._address.host)
                if limit.passed:
                    raise NoAnswer("the BMC is busy")
                continue
            # Some BMCs accept the user as administrator and refuse the privilege here. pyghmi retries in the same way.
            if reply.code in _CLOSED_TO_USER and self.privilege is Privilege.ADMINISTRATOR:
                self.privilege = Privilege.OPERATOR
                continue
            raise failure(
                self._address,
                BmcFault.PRIVILEGE,
                f"refuses this user the privilege {self.privilege.name.lower()}",
                tried=self._tried,
                code=reply.code,
            )

    def request(self, request: Request, limit: Deadline) -> Reply:
        """Send a request and return the answer, whatever its completion code.

        A request that is not `repeatable` is sent exactly once; others are repeated until `limit`.

        :param limit: within the session's deadline.
        :raises NoReply: no answer in time; the request may have taken effect.
        :raises Unreachable: the BMC's port is closed.
        :raises Cancelled: the run was cancelled.
        """
        if self._keys is None:
            raise NoReply("the session is closed")
        with logged("ipmi", self._address.host, f"{request.netfn:#04x}/{request.command:#04x}") as call:
            reply = self._exchange(request, limit)
            call.result = f"code {reply.code:#04x}"
        return reply

    def _exchange(self, request: Request, limit: Deadline) -> Reply:
        assert self._wire
        assert self._keys
        sequence = self._request_sequence
        self._request_sequence = (sequence + 1) % 64
        message = encode_request(request, sequence)
        waits = resend_times(limit) if request.repeatable else iter((limit.within(self.patience(_ONCE_WAIT)).at,))
        for until in waits:
            self._wire.send(self._sealed(message))
            for datagram in self._wire.receive(until):
                try:
                    return decode_reply(unseal(self._keys, self._console_id, datagram), request, sequence)
                except FrameRejected:
                    continue
        raise NoReply(f"no answer to {request}")

    def _sealed(self, message: bytes) -> bytes:
        assert self._keys
        self._sequence += 1
        return seal(self._keys, self._bmc_id, self._sequence, message, self._random(16))

    def _end(self) -> None:
        """Close the session. Sent once; errors are ignored."""
        keys, wire = self._keys, self._wire
        if keys and wire:
            with suppress(Unreachable):
                wire.send(self._sealed(encode_request(close_session(self._bmc_id), 0)))
            self.former.append(FormerSession(keys, self._bmc_id, self._sequence))
        self._keys = None

    def _close_former(self) -> None:
        """Close earlier sessions again, because the BMC may have missed their first Close Session."""
        assert self._wire
        for former in self.former:
            closing = encode_request(close_session(former.bmc_id), 0)
            self._wire.send(seal(former.keys, former.bmc_id, former.sequence + 1, closing, self._random(16)))
        self.former.clear()

    def close(self) -> None:
        """End the session on the BMC and close the socket. Never raises; may be called again."""
        self._end()
        if self._wire:
            self._wire.close()
            self._wire = None
