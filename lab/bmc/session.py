"""Sessions of the small BMC: cipher suites, login and encrypted packets (IPMI 2.0, section 13)."""

import hashlib
import hmac
import os
import struct
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from lab.faults.rules import Action, ActiveFaults


@dataclass
class Behaviour:
    """Deviations of a BMC, which may change while it runs. Faults that end by themselves are rules in lab/faults.

    :ivar mailbox: it has a boot initiator mailbox.
    :ivar slots: number of sessions at the same time, half-open ones included.
    :ivar suites: accepted cipher suites.
    :ivar highest: highest privilege that Set Session Privilege Level grants.
    :ivar highest_role: highest privilege that RAKP message 1 may ask for.
    :ivar silent: payload types that get no answer.
    :ivar drop: number of packets to leave without an answer, by payload type.
    :ivar busy: number of commands to answer with 0xC0, without carrying them out.
    :ivar double: answer each command twice.
    :ivar bmc_key: key Kg of the BMC, which replaces the password in the session's keys.
    :ivar forgets_flags: number of boot flags to accept without storing them.
    :ivar restores: supported power restore policies, as the bits of the answer.
    :ivar no_restore: completion code for Set Power Restore Policy; 0 to carry it out.
    :ivar forgets_restore: number of policies to accept without storing them.
    :ivar deaf_power: number of chassis controls to accept without carrying them out.
    :ivar mixes_up: take a repeated RAKP message 1 for a new one, so that the earlier answer is void.
    :ivar lag: number of status reads after a control that show the old power state.
    """

    slots: int = 8
    suites: frozenset[int] = frozenset({3, 17})
    highest: int = 4
    highest_role: int = 4
    silent: set[int] = field(default_factory=set)
    drop: dict[int, int] = field(default_factory=dict)
    busy: int = 0
    double: bool = False
    bmc_key: bytes | None = None
    mailbox: bool = True
    forgets_flags: int = 0
    restores: int = 0b111
    no_restore: int = 0
    forgets_restore: int = 0
    deaf_power: int = 0
    mixes_up: bool = False
    lag: int = 0
    manufacturer: int = 0x1291


RMCP = b"\x06\x00\xff\x07"
OPEN, RAKP1, RAKP3, ENCRYPTED = 0x10, 0x12, 0x14, 0xC0
PLAIN = b"\x06\x00\xff\x07" + bytes(9)
"""Head of a message outside of any session (IPMI 1.5 format, no authentication)."""


def pong(ping: bytes) -> bytes:
    """Answer an RMCP presence ping: this is an IPMI device (ASF 2.0, section 3.2.4.3)."""
    enterprise, entities = bytes.fromhex("000011be") + bytes(4), b"\x81\x00"
    body = enterprise + entities + bytes(6)
    return bytes.fromhex("0600ff06000011be40") + ping[9:10] + b"\x00" + bytes((len(body),)) + body


@dataclass(frozen=True)
class Suite:
    """Cipher suite (section 22.15.2).

    :ivar cut: length of an integrity check value in bytes.
    """

    number: int
    algorithms: tuple[int, int, int]
    digest: Callable[..., Any]
    cut: int

    def hmac(self, key: bytes, *parts: bytes) -> bytes:
        return hmac.new(key, b"".join(parts), self.digest).digest()


SUITES = {
    suite.algorithms: suite
    for suite in (Suite(3, (1, 1, 1), hashlib.sha1, 12), Suite(17, (3, 4, 1), hashlib.sha256, 16))
}


@dataclass
class Session:
    """Session of a client, half open until it has keys.

    :ivar since: second of the boot clock of the last packet.
    :ivar seen: received sequence numbers; a repeated one is dropped.
    """

    bmc_id: int
    client_id: int
    suite: Suite
    since: float
    random: bytes = b""
    client_random: bytes = b""
    role: int = 0
    name: bytes = b""
    integrity: bytes = b""
    confidentiality: bytes = b""
    sequence: int = 0
    seen: set[int] = field(default_factory=set)


def message(netfn: int, number: int, command: int, body: bytes) -> bytes:
    """Frame an IPMI answer; `body` begins with the completion code."""
    head = bytes((0x81, netfn << 2))
    rest = bytes((0x20, number << 2, command)) + body
    return head + bytes((-sum(head) & 0xFF,)) + rest + bytes((-sum(rest) & 0xFF,))


def decrypt(session: Session, datagram: bytes) -> bytes | None:
    """Return the request in an encrypted packet; None for a changed, repeated or foreign one."""
    cut = session.suite.cut
    span, check = datagram[4:-cut], datagram[-cut:]
    sequence, length = struct.unpack_from("<IH", datagram, 10)
    if not session.integrity or sequence in session.seen:
        return None
    if not hmac.compare_digest(session.suite.hmac(session.integrity, span)[:cut], check):
        return None
    session.seen.add(sequence)
    iv, text = datagram[16:32], datagram[32 : 16 + length]
    decryptor = Cipher(algorithms.AES(session.confidentiality), modes.CBC(iv)).decryptor()
    plain = decryptor.update(text) + decryptor.finalize()
    pad = plain[-1]
    if plain[len(plain) - 1 - pad : -1] != bytes(range(1, pad + 1)) or sum(plain[: -1 - pad]) & 0xFF:
        return None
    return plain[: -1 - pad]


def encrypt(session: Session, answer: bytes) -> bytes:
    """Make an encrypted packet with the session's next sequence number."""
    session.sequence += 1
    pad = (15 - len(answer)) % 16
    iv = os.urandom(16)
    encryptor = Cipher(algorithms.AES(session.confidentiality), modes.CBC(iv)).encryptor()
    text = encryptor.update(answer + bytes(range(1, pad + 1)) + bytes((pad,))) + encryptor.finalize()
    head = struct.pack("<BBIIH", 6, ENCRYPTED, session.client_id, session.sequence, len(iv + text))
    span = head + iv + text
    while (len(span) + 2) % 4:
        span += b"\xff"
    filled = len(span) - len(head + iv + text)
    span += bytes((filled, 7))
    return RMCP + span + session.suite.hmac(session.integrity, span)[: session.suite.cut]


_HALF_OPEN_SECONDS, _IDLE_SECONDS = 5.0, 60.0
_NO_SLOT, _FORGOTTEN, _ROLE, _NAME, _CHECK, _SUITE = 0x01, 0x02, 0x0A, 0x0D, 0x0F, 0x11


class Logins:
    """Account of the BMC and its sessions.

    :ivar most_open: highest number of sessions at the same time.
    :ivar last_suite: cipher suite of the last session.
    :ivar bad: number of logins with a wrong password since the last correct one.
    """

    def __init__(
        self,
        user: bytes,
        password: bytes,
        guid: bytes,
        behaviour: Behaviour,
        faults: ActiveFaults,
        clock: Callable[[], float],
    ) -> None:
        self.sessions: dict[int, Session] = {}
        self.most_open = 0
        self.bad = 0
        self.last_suite = 0
        self.behaviour = behaviour
        self.faults = faults
        self._user, self.password, self._guid = user, password, guid
        self._clock = clock
        self._locked_until = 0.0

    def answer(self, kind: int, payload: bytes) -> bytes:
        """Answer a login message; empty for no answer."""
        if kind == OPEN:
            answer = self._open(payload)
        else:
            session = self.sessions.get(struct.unpack_from("<I", payload, 4)[0])
            if session is None:
                return bytes((payload[0], _FORGOTTEN))
            answer = {RAKP1: self._rakp2, RAKP3: self._rakp4}[kind](session, payload)
        self.most_open = max(self.most_open, len(self.sessions))
        return answer

    def _open(self, payload: bytes) -> bytes:
        tag, client_id = payload[0], payload[4:8]
        suite = SUITES.get((payload[12], payload[20], payload[28]))
        if suite is None or suite.number not in self.behaviour.suites:
            return bytes((tag, _SUITE)) + bytes(2) + client_id
        rule = self.faults.pick(f"login:open:{suite.number}", Action.REFUSE, Action.DROP)
        if rule:
            return b"" if rule.action is Action.DROP else bytes((tag, rule.code)) + bytes(2) + client_id
        self._end_idle()
        number = struct.unpack("<I", client_id)[0]
        # A repeated request gets the same answer, not another session.
        half_open = (session for session in self.sessions.values() if not session.integrity)
        bmc_id = next((session.bmc_id for session in half_open if session.client_id == number), 0)
        if not bmc_id:
            if len(self.sessions) >= self.behaviour.slots:
                return bytes((tag, _NO_SLOT)) + bytes(2) + client_id
            bmc_id = struct.unpack("<I", os.urandom(4))[0] or 1
            self.sessions[bmc_id] = Session(bmc_id, number, suite, since=self._clock())
        return bytes((tag, 0, 4, 0)) + client_id + struct.pack("<I", bmc_id) + payload[8:32]

    def _end_idle(self) -> None:
        """End idle sessions: half-open ones after 5 s, others after a minute (section 6.12.15)."""
        now = self._clock()
        for session in list(self.sessions.values()):
            if now > session.since + (_IDLE_SECONDS if session.integrity else _HALF_OPEN_SECONDS):
                del self.sessions[session.bmc_id]

    def _rakp2(self, session: Session, payload: bytes) -> bytes:
        again = bool(session.random) and session.client_random == payload[8:24]
        session.client_random, session.role, session.name = payload[8:24], payload[24], payload[28 : 28 + payload[27]]
        client_id = struct.pack("<I", session.client_id)
        refused = 0
        if (session.role & 0x0F) > self.behaviour.highest_role:
            refused = _ROLE
        elif session.name != self._user or self._clock() < self._locked_until:
            refused = _NAME
        if refused:
            del self.sessions[session.bmc_id]
            return bytes((payload[0], refused, 0, 0)) + client_id
        if not again or self.behaviour.mixes_up:
            session.random = os.urandom(16)
        check = session.suite.hmac(
            self._key(),
            client_id,
            struct.pack("<I", session.bmc_id),
            session.client_random,
            session.random,
            self._guid,
            bytes((session.role, len(session.name))),
            session.name,
        )
        return bytes((payload[0], 0, 0, 0)) + client_id + session.random + self._guid + check

    def _rakp4(self, session: Session, payload: bytes) -> bytes:
        if payload[1]:
            # The client has found RAKP message 2 wrong: it has another password.
            self._count_wrong_password()
            del self.sessions[session.bmc_id]
            return b""
        client_id = struct.pack("<I", session.client_id)
        user = bytes((session.role, len(session.name))) + session.name
        if not hmac.compare_digest(session.suite.hmac(self._key(), session.random, client_id, user), payload[8:]):
            self._count_wrong_password()
            del self.sessions[session.bmc_id]
            return bytes((payload[0], _CHECK, 0, 0)) + client_id
        self.bad, self.last_suite = 0, session.suite.number
        sik = session.suite.hmac(self.behaviour.bmc_key or self._key(), session.client_random, session.random, user)
        session.integrity = session.suite.hmac(sik, b"\x01" * 20)
        session.confidentiality = session.suite.hmac(sik, b"\x02" * 20)[:16]
        proof = session.suite.hmac(sik, session.client_random, struct.pack("<I", session.bmc_id), self._guid)
        return bytes((payload[0], 0, 0, 0)) + client_id + proof[: session.suite.cut]

    def _key(self) -> bytes:
        other = self.faults.find("password", Action.OTHER_PASSWORD)
        return self.password[::-1] + b"-" if other else self.password

    def _count_wrong_password(self) -> None:
        self.bad += 1
        self.faults.count("password", Action.OTHER_PASSWORD)
        rule = self.faults.find("bad login", Action.LOCK)
        if rule and self.bad > rule.after:
            self.faults.count("bad login", Action.LOCK)
            self._locked_until = self._clock() + rule.latency
