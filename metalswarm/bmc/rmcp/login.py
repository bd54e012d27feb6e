"""RMCP+ login: Open Session and RAKP messages 1 to 4. A failed attempt leaves no session on the BMC."""

import hmac
import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import IntEnum

from metalswarm.bmc.rmcp.packets import (
    CipherSuite,
    FrameRejected,
    Payload,
    Request,
    SessionKeys,
    decode_login,
    encode_login,
    encode_request,
    seal,
)
from metalswarm.bmc.rmcp.udp import UdpWire, Unreachable
from metalswarm.wait import Deadline

NAME_BYTES = 16
PASSWORD_BYTES = 20
RANDOM_BYTES = 16
_NAME_ONLY = 0x10
_RAKP4 = "RAKP message 4"


class Privilege(IntEnum):
    USER = 2
    OPERATOR = 3
    ADMINISTRATOR = 4


class Status(IntEnum):
    """RMCP+ and RAKP status codes (table 13-15)."""

    OK = 0x00
    NO_RESOURCES = 0x01
    INVALID_SESSION = 0x02
    INVALID_AUTHENTICATION = 0x04
    INVALID_INTEGRITY = 0x05
    INVALID_ROLE = 0x09
    ROLE_REFUSED = 0x0A
    NO_RESOURCES_FOR_ROLE = 0x0B
    INVALID_NAME_LENGTH = 0x0C
    UNAUTHORIZED_NAME = 0x0D
    INVALID_CHECK_VALUE = 0x0F
    INVALID_CONFIDENTIALITY = 0x10
    NO_SUITE_MATCH = 0x11
    ILLEGAL_PARAMETER = 0x12


class LoginRefused(Exception):
    """Refusal of a login message: a status other than 0.

    :ivar mixed_up: the BMC lost track of this exchange; the password is not the cause.
    :ivar status: the code, as a :class:`Status` if known.
    """

    def __init__(self, message: str, status: int) -> None:
        self.message = message
        self.status = status
        # RAKP 2 has proven the BMC's knowledge of the password already.
        self.mixed_up = status == Status.INVALID_CHECK_VALUE and message == _RAKP4
        super().__init__(f"{message}: {describe(status)}")


def describe(status: int) -> str:
    """Format a status code with its name."""
    if status in Status._value2member_map_:
        return f"status {status:#04x} ({Status(status).name.lower().replace('_', ' ')})"
    return f"status {status:#04x}"


def status_of(payload: bytes, tag: int) -> int:
    """Return the status of an answer.

    :raises FrameRejected: the answer belongs to another message.
    """
    if len(payload) < 2 or payload[0] != tag:
        raise FrameRejected("answer to another login message")
    return payload[1]


def _accept(message: str, payload: bytes, tag: int, length: int) -> None:
    # An error answer may consist of tag and status only, so check the status before the length.
    status = status_of(payload, tag)
    if status != Status.OK:
        raise LoginRefused(message, status)
    if len(payload) < length:
        raise FrameRejected(f"{message} is too short")


def open_request(tag: int, console_id: int, suite: CipherSuite) -> bytes:
    """Make an Open Session Request for the user's highest privilege (13.17)."""
    proposal = b"".join(
        struct.pack("<BHBBBH", kind, 0, 8, number, 0, 0)
        for kind, number in enumerate((suite.authentication, suite.integrity, suite.confidentiality))
    )
    return struct.pack("<BBHI", tag, 0, 0, console_id) + proposal


def parse_open_response(payload: bytes, tag: int, console_id: int, suite: CipherSuite) -> int:
    """Return the BMC's session id (13.18).

    :raises LoginRefused: status other than 0, or other algorithms than requested.
    :raises FrameRejected: the answer belongs to another message.
    """
    _accept("Open Session", payload, tag, 36)
    ours, theirs = struct.unpack_from("<II", payload, 4)
    if ours != console_id:
        raise FrameRejected("answer to another session")
    if (payload[16], payload[24], payload[32]) != (suite.authentication, suite.integrity, suite.confidentiality):
        raise LoginRefused("Open Session chose other algorithms than requested", Status.NO_SUITE_MATCH)
    return int(theirs)


@dataclass(frozen=True)
class Exchange:
    """Values shared by both sides before they prove the password to each other."""

    suite: CipherSuite
    console_id: int
    bmc_id: int
    console_random: bytes
    bmc_random: bytes
    guid: bytes
    privilege: Privilege
    name: bytes

    @property
    def _user(self) -> bytes:
        return bytes((_NAME_ONLY | self.privilege, len(self.name))) + self.name

    def bmc_proof(self, password: bytes) -> bytes:
        """Compute the check value of RAKP message 2."""
        ids = struct.pack("<II", self.console_id, self.bmc_id)
        return self.suite.hmac(password, ids + self.console_random + self.bmc_random + self.guid + self._user)

    def console_proof(self, password: bytes) -> bytes:
        """Compute the check value of RAKP message 3."""
        return self.suite.hmac(password, self.bmc_random + struct.pack("<I", self.console_id) + self._user)

    def _integrity_key(self, secret: bytes) -> bytes:
        return self.suite.hmac(secret, self.console_random + self.bmc_random + self._user)

    def keys(self, secret: bytes) -> SessionKeys:
        """Derive the session keys K1 and K2.

        :param secret: the BMC key Kg if set, else the password.
        """
        sik = self._integrity_key(secret)
        return SessionKeys(self.suite, self.suite.hmac(sik, b"\x01" * 20), self.suite.hmac(sik, b"\x02" * 20)[:16])

    def session_proof(self, secret: bytes) -> bytes:
        """Compute the check value of RAKP message 4."""
        data = self.console_random + struct.pack("<I", self.bmc_id) + self.guid
        return self.suite.hmac(self._integrity_key(secret), data)[: self.suite.check_length]


def rakp1(tag: int, bmc_id: int, console_random: bytes, privilege: Privilege, name: bytes) -> bytes:
    """Make RAKP message 1 (13.20). The BMC looks the user up by name only."""
    head = struct.pack("<BBHI", tag, 0, 0, bmc_id)
    return head + console_random + bytes((_NAME_ONLY | privilege, 0, 0, len(name))) + name


def parse_rakp2(payload: bytes, tag: int, console_id: int, suite: CipherSuite) -> tuple[bytes, bytes, bytes]:
    """Return the BMC's random number, GUID and check value (13.21).

    :raises LoginRefused: status other than 0.
    :raises FrameRejected: the answer belongs to another message.
    """
    _accept("RAKP message 2", payload, tag, 40 + suite.digest_length)
    if struct.unpack_from("<I", payload, 4)[0] != console_id:
        raise FrameRejected("answer to another session")
    return payload[8:24], payload[24:40], payload[40 : 40 + suite.digest_length]


def rakp3(tag: int, bmc_id: int, proof: bytes) -> bytes:
    """Make RAKP message 3 (13.22)."""
    return struct.pack("<BBHI", tag, Status.OK, 0, bmc_id) + proof


def rakp3_refusal(tag: int, bmc_id: int) -> bytes:
    """Make a RAKP message 3 that aborts the login, so that the BMC frees the half-open session at once."""
    return struct.pack("<BBHI", tag, Status.INVALID_CHECK_VALUE, 0, bmc_id)


def parse_rakp4(payload: bytes, tag: int, console_id: int, suite: CipherSuite) -> bytes:
    """Return the BMC's final check value (13.23).

    :raises LoginRefused: status other than 0.
    :raises FrameRejected: the answer belongs to another message.
    """
    _accept(_RAKP4, payload, tag, 8 + suite.check_length)
    if struct.unpack_from("<I", payload, 4)[0] != console_id:
        raise FrameRejected("answer to another session")
    return payload[8 : 8 + suite.check_length]


# Seconds to wait for an answer before a message is repeated.
_RESEND = (0.3, 0.6, 1.2, 2.4, 3.0)
_CLOSE_SESSION = 0x3C


class NoAnswer(Exception):
    """Failure of one login attempt; another may succeed.

    :ivar before_suite: the BMC has not accepted the cipher suite yet.
    """

    def __init__(self, message: str, *, before_suite: bool = False) -> None:
        self.before_suite = before_suite
        super().__init__(message)


def resend_times(limit: Deadline) -> Iterator[float]:
    """Yield the times at which a repeatable message is sent again, until `limit`."""
    index = 0
    while not limit.passed:
        yield limit.within(_RESEND[min(index, len(_RESEND) - 1)]).at
        index += 1


def close_session(bmc_id: int) -> Request:
    """Make a Close Session request (IPMI 2.0 section 22.19)."""
    return Request(0x06, _CLOSE_SESSION, struct.pack("<I", bmc_id))


class Handshake:
    """Login messages of one attempt. New ids and a new tag keep late answers to an earlier attempt out.

    :param kg: the BMC key, if the BMC has one besides the user's password.
    :ivar keys: session keys, once exchanged.
    :ivar guid: GUID of the managed system, 16 bytes; empty until the BMC has proven the password.
    """

    def __init__(
        self,
        wire: UdpWire,
        suite: CipherSuite,
        privilege: Privilege,
        name: bytes,
        password: bytes,
        kg: bytes | None,
        random: Callable[[int], bytes],
    ) -> None:
        self._wire = wire
        self._suite = suite
        self._privilege = privilege
        self._name = name
        self._password = password
        self._kg = kg
        self._random = random
        self.console_id: int = struct.unpack("<I", random(4))[0] or 1
        self.bmc_id = 0
        self.keys: SessionKeys | None = None
        self.guid = b""
        self._tag = random(1)[0]

    def run(
        self, limit: Deadline, rakp_wait: Callable[[float], float], *, open_wait: float | None = None
    ) -> SessionKeys:
        """Exchange all messages of the login.

        :param open_wait: seconds to wait for the first answer, with repetitions; None waits until `limit`.
        :param rakp_wait: computes the seconds to wait for each RAKP answer from the time of the first answer. RAKP
            messages are sent once.
        :raises NoAnswer: start a new attempt.
        :raises LoginRefused: refused by status, or a check value is wrong.
        """
        console_id, suite = self.console_id, self._suite
        began = limit.run.clock()
        self.bmc_id = self._ask(
            Payload.OPEN_REQUEST,
            open_request(self._tag, console_id, suite),
            lambda answer: parse_open_response(answer, self._tag, console_id, suite),
            resend_times(limit if open_wait is None else limit.within(open_wait)),
        )
        wait = rakp_wait(limit.run.clock() - began)
        console_random = self._random(RANDOM_BYTES)
        bmc_random, guid, proof = self._ask(
            Payload.RAKP1,
            rakp1(self._next_tag(), self.bmc_id, console_random, self._privilege, self._name),
            lambda answer: parse_rakp2(answer, self._tag, console_id, suite),
            iter((limit.within(wait).at,)),
        )
        exchange = Exchange(
            suite, console_id, self.bmc_id, console_random, bmc_random, guid, self._privilege, self._name
        )
        if not hmac.compare_digest(exchange.bmc_proof(self._password), proof):
            raise LoginRefused("wrong password: the check value of RAKP message 2", Status.INVALID_CHECK_VALUE)
        self.guid = guid
        secret = self._kg or self._password
        # Once RAKP 3 is sent the BMC may have opened the session, even if its answer is lost.
        self.keys = exchange.keys(secret)
        session_proof = self._ask(
            Payload.RAKP3,
            rakp3(self._next_tag(), self.bmc_id, exchange.console_proof(self._password)),
            lambda answer: parse_rakp4(answer, self._tag, console_id, suite),
            iter((limit.within(wait).at,)),
        )
        if not hmac.compare_digest(exchange.session_proof(secret), session_proof):
            raise LoginRefused("wrong BMC key: the check value of RAKP message 4", Status.INVALID_CHECK_VALUE)
        return self.keys

    def _next_tag(self) -> int:
        self._tag = (self._tag + 1) & 0xFF
        return self._tag

    def _ask[T](self, kind: Payload, payload: bytes, parse: Callable[[bytes], T], waits: Iterator[float]) -> T:
        for until in waits:
            self._wire.send(encode_login(kind, payload))
            for datagram in self._wire.receive(until):
                try:
                    answered, answer = decode_login(datagram)
                    if answered == kind + 1:
                        return parse(answer)
                except FrameRejected:
                    continue
        raise NoAnswer(f"no answer to {kind.name}", before_suite=kind is Payload.OPEN_REQUEST)

    def abandon(self) -> None:
        """Free this attempt's session on the BMC. Sent once; errors are ignored."""
        if not self.bmc_id:
            return
        try:
            if self.keys:
                closing = encode_request(close_session(self.bmc_id), 0)
                self._wire.send(seal(self.keys, self.bmc_id, 1, closing, self._random(16)))
            # If RAKP 3 was lost, the session is still half open, and this refusal ends it.
            self._wire.send(encode_login(Payload.RAKP3, rakp3_refusal(self._next_tag(), self.bmc_id)))
        except Unreachable:
            return
