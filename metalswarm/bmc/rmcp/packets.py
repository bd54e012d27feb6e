"""Encoding of RMCP+ datagrams (IPMI 2.0 sections 13.1 to 13.8 and 13.29). No I/O."""

import hashlib
import hmac
import struct
from dataclasses import dataclass, field
from enum import IntEnum

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes


@dataclass(frozen=True)
class CipherSuite:
    """Algorithms of a cipher suite.

    :ivar digest: name of the hash for every HMAC of the session.
    :ivar check_length: length of an integrity check value in bytes.
    """

    number: int
    authentication: int
    integrity: int
    confidentiality: int
    digest: str
    check_length: int

    def hmac(self, key: bytes, data: bytes) -> bytes:
        return hmac.digest(key, data, self.digest)

    @property
    def digest_length(self) -> int:
        return hashlib.new(self.digest, usedforsecurity=False).digest_size


SUITE_3 = CipherSuite(3, 1, 1, 1, "sha1", 12)
SUITE_17 = CipherSuite(17, 3, 4, 1, "sha256", 16)
SUITES = (SUITE_17, SUITE_3)
"""Cipher suites used for logins, in order of preference."""


_RMCP = bytes((0x06, 0x00, 0xFF, 0x07))
_RMCP_PLUS = 0x06
_BMC_ADDRESS = 0x20
_CONSOLE_ADDRESS = 0x81
_NEXT_HEADER = 0x07
_HEADER = struct.Struct("<4sBBIIH")
_BLOCK = 16


class Payload(IntEnum):
    """Payload types (table 13-16)."""

    OPEN_REQUEST = 0x10
    OPEN_RESPONSE = 0x11
    RAKP1 = 0x12
    RAKP2 = 0x13
    RAKP3 = 0x14
    RAKP4 = 0x15
    IPMI_SEALED = 0xC0  # IPMI message, encrypted and authenticated


class FrameRejected(ValueError):
    """Datagram that is damaged, not RMCP+, or for another receiver. The receiver drops it."""


@dataclass(frozen=True)
class SessionKeys:
    """Keys of one session; hidden in `repr`.

    :ivar integrity: K1, the whole hash.
    :ivar confidentiality: K2, first 16 bytes: the AES key.
    """

    suite: CipherSuite
    integrity: bytes = field(repr=False)
    confidentiality: bytes = field(repr=False)


@dataclass(frozen=True)
class Request:
    """One IPMI request to the BMC."""

    netfn: int
    command: int
    data: bytes = b""
    lun: int = 0

    @property
    def repeatable(self) -> bool:
        """False if a second execution may do harm. Such a request is sent only once.

        These are chassis control (28.3) and cold and warm reset (20.2, 20.3). Even a repeated power on could start a
        machine that was switched off in the meantime.
        """
        return (self.netfn, self.command) not in {(0x00, 0x02), (0x06, 0x02), (0x06, 0x03)}

    def __str__(self) -> str:
        return f"{self.netfn:#04x}/{self.command:#04x}" + (f" {self.data.hex(' ')}" if self.data else "")


@dataclass(frozen=True)
class Reply:
    """Answer to a request: completion code (0 is success) and data."""

    code: int
    data: bytes


def encode_login(kind: Payload, payload: bytes) -> bytes:
    """Make a login message: session id 0, sequence 0, not encrypted."""
    return _HEADER.pack(_RMCP, _RMCP_PLUS, kind, 0, 0, len(payload)) + payload


def decode_login(datagram: bytes) -> tuple[Payload, bytes]:
    """Return the payload type and payload of a login message.

    :raises FrameRejected: not a login message, or truncated.
    """
    if len(datagram) < _HEADER.size + 2:
        raise FrameRejected("too short for a login message")
    rmcp, kind_of_auth, kind, session, _, length = _HEADER.unpack_from(datagram)
    if rmcp != _RMCP or kind_of_auth != _RMCP_PLUS or session != 0:
        raise FrameRejected("not an RMCP+ login message")
    if not Payload.OPEN_REQUEST <= kind <= Payload.RAKP4:
        raise FrameRejected(f"payload type {kind:#04x} is no login message")
    payload = datagram[_HEADER.size : _HEADER.size + length]
    if len(payload) != length:
        raise FrameRejected("shorter than its length field says")
    return Payload(kind), payload


def _checksum(data: bytes) -> int:
    return -sum(data) & 0xFF


def encode_request(request: Request, sequence: int) -> bytes:
    """Make an IPMI message.

    :param sequence: rqSeq, 0-63; repeated in the answer.
    """
    head = bytes((_BMC_ADDRESS, request.netfn << 2 | request.lun))
    body = bytes((_CONSOLE_ADDRESS, sequence << 2, request.command)) + request.data
    return head + bytes((_checksum(head),)) + body + bytes((_checksum(body),))


def decode_reply(message: bytes, request: Request, sequence: int) -> Reply:
    """Decode the answer to `request`.

    :raises FrameRejected: the answer belongs to another request, or a checksum is wrong.
    """
    if len(message) < 8:
        raise FrameRejected("too short for an IPMI answer")
    if _checksum(message[:2]) != message[2] or _checksum(message[3:-1]) != message[-1]:
        raise FrameRejected("wrong checksum in an IPMI answer")
    if (message[1] >> 2, message[4] >> 2, message[5]) != (request.netfn + 1, sequence, request.command):
        raise FrameRejected("answer to another request")
    return Reply(message[6], message[7:-1])


def seal(keys: SessionKeys, session: int, sequence: int, message: bytes, iv: bytes) -> bytes:
    """Encrypt and authenticate a message. Return it as one datagram.

    :param session: the receiver's session id.
    :param sequence: session sequence number, from 1; never reused.
    :param iv: 16 random bytes.
    """
    pad = -(len(message) + 1) % _BLOCK
    plain = message + bytes(range(1, pad + 1)) + bytes((pad,))
    encryptor = Cipher(algorithms.AES(keys.confidentiality), modes.CBC(iv)).encryptor()
    payload = iv + encryptor.update(plain) + encryptor.finalize()
    span = _HEADER.pack(_RMCP, _RMCP_PLUS, Payload.IPMI_SEALED, session, sequence, len(payload))[4:] + payload
    fill = -(len(span) + 2) % 4
    span += b"\xff" * fill + bytes((fill, _NEXT_HEADER))
    return _RMCP + span + keys.suite.hmac(keys.integrity, span)[: keys.suite.check_length]


def unseal(keys: SessionKeys, session: int, datagram: bytes) -> bytes:
    """Decrypt the message in a sealed datagram.

    :param session: our session id.
    :raises FrameRejected: another session, altered, or not a sealed frame.
    """
    cut = keys.suite.check_length
    if len(datagram) < _HEADER.size + 2 * _BLOCK + 2 + cut:
        raise FrameRejected("too short for a sealed frame")
    rmcp, kind_of_auth, kind, owner, _, length = _HEADER.unpack_from(datagram)
    if rmcp != _RMCP or kind_of_auth != _RMCP_PLUS or kind != Payload.IPMI_SEALED:
        raise FrameRejected("not a sealed RMCP+ frame")
    if owner != session:
        raise FrameRejected("frame of another session")
    span, check = datagram[4:-cut], datagram[-cut:]
    if not hmac.compare_digest(keys.suite.hmac(keys.integrity, span)[:cut], check):
        raise FrameRejected("wrong integrity check value")
    payload = datagram[_HEADER.size : _HEADER.size + length]
    if len(payload) != length or length % _BLOCK or length < 2 * _BLOCK:
        raise FrameRejected("wrong payload length")
    decryptor = Cipher(algorithms.AES(keys.confidentiality), modes.CBC(payload[:_BLOCK])).decryptor()
    plain = decryptor.update(payload[_BLOCK:]) + decryptor.finalize()
    # Pad values are not checked: the frame is authenticated, and some firmware uses other pad bytes.
    if plain[-1] >= _BLOCK:
        raise FrameRejected("wrong pad length")
    return plain[: len(plain) - 1 - plain[-1]]


# Authentication type none, sequence 0, session 0.
_NO_SESSION = bytes(9)
_LENGTH_AT = len(_RMCP) + len(_NO_SESSION)


def encode_sessionless(request: Request, sequence: int) -> bytes:
    """Make an IPMI message outside of a session.

    :param sequence: rqSeq, 0-63; repeated in the answer.
    """
    message = encode_request(request, sequence)
    return _RMCP + _NO_SESSION + bytes((len(message),)) + message


def decode_sessionless(datagram: bytes, request: Request, sequence: int) -> Reply:
    """Decode the answer to `request`.

    :raises FrameRejected: not a sessionless message, truncated, or the answer to another request.
    """
    if len(datagram) <= _LENGTH_AT or datagram[:4] != _RMCP or datagram[4] != 0:
        raise FrameRejected("not a message outside of sessions")
    length = datagram[_LENGTH_AT]
    message = datagram[_LENGTH_AT + 1 : _LENGTH_AT + 1 + length]
    if len(message) != length:
        raise FrameRejected("shorter than its length field says")
    return decode_reply(message, request, sequence)


_PRESENCE_HEADER = struct.Struct(">BBBBIBBBB")
_VERSION, _NO_ACKNOWLEDGE, _CLASS_ASF = 0x06, 0xFF, 0x06
_ASF = 4542  # IANA enterprise number of the Alerting Specifications Forum
_PING, _PONG = 0x80, 0x40
_IPMI = 0x80


@dataclass(frozen=True)
class Pong:
    """Answer to a presence ping.

    :ivar tag: tag of the ping.
    :ivar ipmi: the device supports IPMI.
    """

    tag: int
    ipmi: bool


def encode_ping(tag: int) -> bytes:
    """Make a presence ping.

    :param tag: 0-254; repeated in the pong.
    """
    return _PRESENCE_HEADER.pack(_VERSION, 0, _NO_ACKNOWLEDGE, _CLASS_ASF, _ASF, _PING, tag, 0, 0)


def decode_pong(datagram: bytes) -> Pong | None:
    """Decode a pong. None for anything else. A truncated pong counts, but without IPMI support."""
    if len(datagram) < _PRESENCE_HEADER.size:
        return None
    version, _, _, kind, enterprise, message, tag, _, length = _PRESENCE_HEADER.unpack_from(datagram)
    if (version, kind & 0x1F, enterprise, message) != (_VERSION, _CLASS_ASF, _ASF, _PONG):
        return None
    body = datagram[_PRESENCE_HEADER.size : _PRESENCE_HEADER.size + length]
    return Pong(tag, len(body) > 8 and bool(body[8] & _IPMI))
