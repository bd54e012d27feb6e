"""LAN channel of a BMC: login capabilities and MAC address (IPMI 2.0 sections 22.13, 22.15, 23.2)."""

from dataclasses import dataclass

from metalswarm.bmc.rmcp.packets import Request

_THIS_CHANNEL = 0x0E
_ADMINISTRATOR = 4
_IPMI_2_DATA = 0x80
_LIST_SUITES = 0x80
_STANDARD, _OEM = 0xC0, 0xC1

GET_AUTH_CAPABILITIES = Request(0x06, 0x38, bytes((_THIS_CHANNEL | _IPMI_2_DATA, _ADMINISTRATOR)))
_CAPABILITY_BYTES = 4
GET_MAC = Request(0x0C, 0x02, bytes((_THIS_CHANNEL, 5, 0, 0)))

PIECE_BYTES = 16
"""Size of one part of the cipher suite list. A shorter part is the last."""


@dataclass(frozen=True)
class AuthCapabilities:
    """Authentication capabilities of the channel, readable without a login.

    :ivar ipmi2: RMCP+ sessions.
    :ivar anonymous: a login without user name and password is possible.
    :ivar null_user: a user without a name is enabled, with a password.
    :ivar no_authentication: IPMI 1.5 sessions without any password.
    :ivar channel_key: a login needs the channel key (Kg) besides the user's password.
    :ivar channel: number of the LAN channel.
    """

    ipmi2: bool
    anonymous: bool
    null_user: bool
    no_authentication: bool
    channel_key: bool
    channel: int = 1


def decode_auth_capabilities(data: bytes) -> AuthCapabilities | None:
    """Decode the answer's data, without its completion code. None if too short."""
    if len(data) < _CAPABILITY_BYTES:
        return None
    types, status, extended = data[1], data[2], data[3]
    has_extended = bool(types & _IPMI_2_DATA)
    return AuthCapabilities(
        ipmi2=has_extended and bool(extended & 0x02),
        anonymous=bool(status & 0x01),
        null_user=bool(status & 0x02),
        no_authentication=bool(types & 0x01),
        channel_key=has_extended and bool(status & 0x20),
        channel=data[0] & 0x0F,
    )


def get_cipher_suites(piece: int) -> Request:
    """Request one part of the cipher suite list (Get Channel Cipher Suites).

    :param piece: from 0 to 63.
    """
    return Request(0x06, 0x54, bytes((_THIS_CHANNEL, 0x00, _LIST_SUITES | piece)))


def parse_cipher_suites(records: bytes) -> tuple[int, ...]:
    """List the numbers of the standard cipher suites. Skip vendor suites and truncated records.

    :param records: all parts without their channel bytes (table 22-19). A record is 0xC0 and a number, or 0xC1, a
        number and three enterprise bytes. Algorithm bytes follow; none has both upper bits set.
    """
    found: set[int] = set()
    at = 0
    while at + 1 < len(records):
        if records[at] == _STANDARD:
            found.add(records[at + 1])
            at += 2
        else:
            at += 5 if records[at] == _OEM else 1
    return tuple(sorted(found))


def decode_mac(data: bytes) -> str:
    """Format a MAC address in lower case with colons. Empty if the BMC has none.

    :param data: parameter revision, six bytes.
    """
    mac = data[1:7]
    return mac.hex(":") if len(mac) == 6 and len(set(mac)) > 1 else ""
