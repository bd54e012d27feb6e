"""Detailed inspection of one BMC, for `metalswarm bmc check` and tests: sessionless probes and several logins."""

import os
import struct
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass

from metalswarm.bmc.ipmi.channel import (
    GET_AUTH_CAPABILITIES,
    PIECE_BYTES,
    AuthCapabilities,
    decode_auth_capabilities,
    get_cipher_suites,
    parse_cipher_suites,
)
from metalswarm.bmc.ipmi.client import IpmiBmc
from metalswarm.bmc.ipmi.connection import IpmiConnection
from metalswarm.bmc.jump import SshSource, endpoint_of
from metalswarm.bmc.limits import RateLimit, SessionLimits
from metalswarm.bmc.pool import BmcCredentials
from metalswarm.bmc.rmcp import login as rakp
from metalswarm.bmc.rmcp.login import LoginRefused, Privilege
from metalswarm.bmc.rmcp.packets import (
    SUITES,
    CipherSuite,
    FrameRejected,
    Payload,
    Reply,
    Request,
    decode_login,
    decode_pong,
    decode_sessionless,
    encode_login,
    encode_ping,
    encode_sessionless,
)
from metalswarm.bmc.rmcp.session import Session
from metalswarm.bmc.rmcp.udp import Endpoint, UdpWire
from metalswarm.settings.access import BmcAddress
from metalswarm.wait import Deadline

SUITE_0 = CipherSuite(0, 0, 0, 0, "sha1", 0)
"""No password, no integrity, no encryption. Only tested for, never used for a login."""

# Seconds to wait for one answer. Each probe is sent twice at most, because many BMCs answer only some of them.
_WAIT = 0.7
_ASKED = 2
_MOST_PIECES = 64


class PreLoginProbe:
    """Sessionless IPMI requests to one BMC. Each returns None if the BMC does not answer.

    :param deadline: ends all requests.
    :raises Unreachable: no route to the BMC, or its port is closed. The requests raise it too.
    """

    def __init__(self, endpoint: Endpoint, deadline: Deadline, host: str) -> None:
        self._wire = UdpWire(endpoint, deadline.run, host)
        self._deadline = deadline
        self._sequence = 0

    def ping(self) -> float | None:
        """Measure the seconds from a presence ping to its pong."""
        run = self._deadline.run
        began = run.clock()

        def seen(datagram: bytes) -> float:
            if decode_pong(datagram) is None:
                raise FrameRejected("no pong")
            return run.clock() - began

        return self._ask(encode_ping(0), seen)

    def capabilities(self) -> AuthCapabilities | None:
        """Read the authentication capabilities of the LAN channel."""
        reply = self._request(GET_AUTH_CAPABILITIES)
        return decode_auth_capabilities(reply.data) if reply and reply.code == 0 else None

    def cipher_suites(self) -> tuple[int, ...] | None:
        """List the cipher suites that the BMC offers."""
        records = b""
        for piece in range(_MOST_PIECES):
            reply = self._request(get_cipher_suites(piece))
            if reply is None or reply.code or not reply.data:
                break
            records += reply.data[1 : 1 + PIECE_BYTES]
            if len(reply.data) <= PIECE_BYTES:
                break
        return parse_cipher_suites(records) or None

    def opens(self, suite: CipherSuite) -> bool | None:
        """Return True if the BMC accepts this cipher suite for a login. The login is aborted at once."""
        console, tag = struct.unpack("<I", os.urandom(4))[0] or 1, os.urandom(1)[0]

        def opened(datagram: bytes) -> int | None:
            kind, answer = decode_login(datagram)
            if kind is not Payload.OPEN_RESPONSE:
                raise FrameRejected("answer to another message")
            try:
                return rakp.parse_open_response(answer, tag, console, suite)
            except LoginRefused:
                return 0

        bmc = self._ask(encode_login(Payload.OPEN_REQUEST, rakp.open_request(tag, console, suite)), opened)
        if bmc:
            # Some BMCs need RAKP 1 to identify the exchange; the others accept the abort without it.
            self._wire.send(encode_login(Payload.RAKP3, rakp.rakp3_refusal((tag + 1) & 0xFF, bmc)))
        return None if bmc is None else bool(bmc)

    def _request(self, request: Request) -> Reply | None:
        self._sequence = (self._sequence + 1) % 64
        sequence = self._sequence
        return self._ask(
            encode_sessionless(request, sequence), lambda datagram: decode_sessionless(datagram, request, sequence)
        )

    def _ask[T](self, question: bytes, read: Callable[[bytes], T]) -> T | None:
        for _ in range(_ASKED):
            self._wire.send(question)
            for datagram in self._wire.receive(self._deadline.within(_WAIT).at):
                try:
                    return read(datagram)
                except FrameRejected:
                    continue
        return None

    def close(self) -> None:
        self._wire.close()


@dataclass(frozen=True)
class LoggedIn:
    """Open session of an inspection.

    :ivar suite: number of its cipher suite.
    :ivar seconds: from the first datagram to the privilege.
    :ivar unanswered: seconds lost on cipher suites that got no answer, by number.
    """

    bmc: IpmiBmc
    connection: IpmiConnection
    suite: int
    privilege: Privilege
    seconds: float
    unanswered: Mapping[int, float]


class BmcInspection:
    """Exclusive access to one BMC within this process."""

    def __init__(self, address: BmcAddress, endpoint: Endpoint, credentials: BmcCredentials, interval: float) -> None:
        self.address = address
        self._endpoint = endpoint
        self._credentials = credentials
        self._pace = RateLimit(interval)

    def probe_before_login(self, deadline: Deadline) -> closing[PreLoginProbe]:
        """Open a probe for requests before a login; use it as a context manager.

        :raises Unreachable: no route to the BMC.
        """
        return closing(PreLoginProbe(self._endpoint, deadline, self.address.host))

    @contextmanager
    def login(
        self, deadline: Deadline, *, suites: Sequence[CipherSuite] = SUITES, timeout: float = 15.0
    ) -> Iterator[LoggedIn]:
        """Log in with the first accepted cipher suite. The session ends with the block.

        :param timeout: seconds for the login, and for each later answer.
        :raises BmcError: by fault; a refused login is not repeated.
        :raises SettingsError: the credential profile is missing.
        """
        login = self._credentials.bmc(self.address.credentials)
        sessions: list[Session] = []

        def fresh() -> Session:
            sessions.append(Session(self.address, login, self._endpoint, deadline, suites=suites))
            return sessions[-1]

        connection = IpmiConnection(self.address, fresh, deadline, timeout=timeout, pace=self._pace)
        run = deadline.run
        began = run.clock()
        try:
            connection.open()
            took = run.clock() - began
            opened = sessions[-1]
            number = opened.suite.number if opened.suite else suites[0].number
            yield LoggedIn(IpmiBmc(connection), connection, number, opened.privilege, took, dict(opened.unanswered))
        finally:
            connection.close()


@contextmanager
def inspect_bmc(
    address: BmcAddress,
    *,
    credentials: BmcCredentials,
    budget: SessionLimits,
    lock_deadline: Deadline,
    interval: float = 0.05,
    ssh: SshSource | None = None,
) -> Iterator[BmcInspection]:
    """Lock a BMC for this caller within the session limits.

    :param lock_deadline: deadline for getting the lock; later steps have their own deadlines.
    :param interval: seconds between two commands.
    :param ssh: returns the SSH connections, for a BMC behind a jump host.
    :raises BmcError: UNREACHABLE: the name cannot be resolved. TIMEOUT: no free session.
    """
    endpoint = endpoint_of(address, ssh)
    with budget.hold(endpoint, address, lock_deadline):
        yield BmcInspection(address, endpoint, credentials, interval)
