"""Types of values in the settings, with their checks and normal forms."""

import base64
import binascii
import ipaddress
import re
import unicodedata
import uuid
from typing import Annotated, Any
from urllib.parse import urlsplit

from metalswarm.settings.values.rules import Rules, as_written, matching, problem

RESERVED_LABELS = "metalswarm."
"""Prefix of the node labels that Metalswarm sets for itself."""

_CONFIG_KEY = r"[A-Za-z0-9_.-]+:[A-Za-z0-9_.-]+"
_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_DURATION = r"(\d+h)?(\d+m)?(\d+(\.\d+)?s)?"
_FINGERPRINT = r"[Ss][Hh][Aa]256(?:: ?| [Ff]ingerprint=)([0-9A-Fa-f:]{64,95})"
_SIZE = r"(\d+(?:\.\d+)?) ?(B|KiB|MiB|GiB|TiB|KB|kB|MB|GB|TB)"
_LONGEST = 30 * 24 * 3600.0
_LARGEST = 2**63 - 1
# No memory and no disk is smaller, so the unit is missing.
_SMALLEST = 2**20
MOST = 1_000_000
"""Largest whole number in the settings; a larger one is certainly a mistake."""
_UNITS = {
    "B": 1,
    "KIB": 2**10,
    "MIB": 2**20,
    "GIB": 2**30,
    "TIB": 2**40,
    "KB": 10**3,
    "MB": 10**6,
    "GB": 10**9,
    "TB": 10**12,
}
_KEY_TYPES = ("ssh-ed25519", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521", "ssh-rsa")


def _serial(value: str) -> str:
    if not value.strip() or re.search("[\u2018-\u201f\u00ab\u00bb]", value):
        raise problem("is no serial number", 'the number alone or in plain quotes, as in "7XK2PQ1"')
    return value.strip()


def _url(value: str) -> str:
    try:
        parts = urlsplit(value)
        _ = parts.port
    except ValueError:
        parts = urlsplit("")
    if parts.scheme not in ("http", "https") or not parts.hostname or re.search(r"[\s\"\\]", value):
        raise problem("is not a URL", "http or https with a host", shown="@" not in value)
    if parts.username or parts.password:
        # The login would be visible in process lists and in the state.
        raise problem("contains a login", "a URL without user and password", shown=False)
    return value


def word_of_switch(value: Any) -> Any:
    """Convert a boolean to `on` or `off`, because YAML 1.1 reads the unquoted words as booleans."""
    return {True: "on", False: "off"}.get(value, value) if isinstance(value, bool) else value


def is_name(text: str) -> bool:
    """Return True if the text can name a host, a pool or a cluster."""
    return re.fullmatch(_LABEL, text) is not None


def _name(value: str) -> str:
    if not is_name(value):
        raise problem("is not a name", "lower-case letters, digits and inner hyphens, at most 63 (RFC 1123 label)")
    return value


def _key_source(value: str) -> str:
    return value if re.fullmatch(_CONFIG_KEY, value) else _profile(value)


def _profile(value: str) -> str:
    if not re.fullmatch(_LABEL, value) or value.endswith("-file"):
        # The environment variable of such a profile would name another profile's file.
        raise problem(
            "is not a profile name", "a name like default or dell-r640, not ending in -file; never the secret itself"
        )
    return value


def _reason(value: str) -> str:
    if not value.strip():
        raise problem("is empty", "a reason as text")
    return value.strip()


def _address(value: str) -> str:
    try:
        address = ipaddress.ip_address(value)
    except ValueError:
        raise problem("is not an address", "an IPv4 or IPv6 address") from None
    if address.is_unspecified or address.is_multicast:
        raise problem("is not the address of a single host", "the IPv4 or IPv6 address of the host")
    return str(address)


def _endpoint(value: str) -> str:
    try:
        return str(ipaddress.ip_address(value))
    except ValueError:
        pass
    labels = value.lower().rstrip(".").split(".")
    if len(value) > 253 or labels[-1].isdigit() or not all(re.fullmatch(_LABEL, label) for label in labels):
        raise problem("is neither an address nor a host name", "an IPv4 or IPv6 address, or a DNS name")
    return ".".join(labels)


def _cidr(value: str) -> str:
    try:
        return str(ipaddress.IPv4Network(value))
    except ValueError:
        raise problem("is not a network", "an IPv4 network like 172.30.0.0/16, without host bits") from None


def _mac(value: str) -> str:
    # Some systems leave out the first zero of a pair.
    pairs = re.fullmatch(r"\w{1,2}([:-]\w{1,2}){5}", value)
    digits = "".join(pair.zfill(2) for pair in re.split("[:-]", value)) if pairs else re.sub("[:.-]", "", value)
    digits = digits.lower()
    known = pairs or re.fullmatch(r"\w{12}|\w{6}[:-]\w{6}|\w{4}([.:-]\w{4}){2}", value)
    if not known or not re.fullmatch("[0-9a-f]{12}", digits):
        raise problem("is not a MAC address", "six hexadecimal pairs like 52:54:00:12:34:56")
    return ":".join(digits[at : at + 2] for at in range(0, 12, 2))


_INTERFACE = matching(
    r"[A-Za-z0-9_.@+-]{1,15}", "is not an interface name", "at most 15 letters, digits and `_.@+-`, like eth0 or bond0"
)


def _uuid(value: str) -> str:
    try:
        return str(uuid.UUID(value))
    except ValueError:
        raise problem("is not a UUID", "the system UUID, like 4c4c4544-0042-4b10-8056-b7c04f4a3132") from None


def _host_key(value: str) -> str:
    parts = value.split()
    # `ssh-keyscan` writes the host's address first.
    kind, blob = [*(parts if parts[:1] and parts[0] in _KEY_TYPES else parts[1:]), "", ""][:2]
    try:
        inner = base64.b64decode(blob, validate=True)
    except binascii.Error, ValueError:
        inner = b""
    if kind not in _KEY_TYPES or inner[4 : 4 + len(kind)] != kind.encode():
        raise problem(
            "is not an SSH host key", f"a line of `ssh-keyscan -t ed25519 ADDRESS`; types {', '.join(_KEY_TYPES)}"
        )
    return f"{kind} {blob}"


def _fingerprint(value: str) -> str:
    found = re.fullmatch(_FINGERPRINT, value.strip())
    digits = found[1].replace(":", "").lower() if found else ""
    if len(digits) != 64:
        raise problem(
            "is not a certificate's fingerprint",
            "sha256: and 64 hexadecimal digits, with or without colons between; or the line that "
            "`openssl x509 -noout -fingerprint -sha256` prints",
        )
    return f"sha256:{digits}"


def _duration(value: Any) -> Any:
    allowed = "seconds above 0 without quotes, or text like 90s, 5m, 1h30m"
    if isinstance(value, str) and value and re.fullmatch(_DURATION, value):
        hours, minutes, seconds = (re.search(rf"([\d.]+){unit}", value) for unit in "hms")
        value = sum(float(part[1]) * by for part, by in ((hours, 3600), (minutes, 60), (seconds, 1)) if part)
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 < value < float("inf"):
        raise problem("is not a duration", allowed)
    if value > _LONGEST:
        raise problem("is too long", "at most 30 days (720h)")
    return float(value)


def size_of(value: Any) -> int:
    """Return the bytes of a size such as 16GiB.

    :raises PydanticCustomError: the value is not a size.
    """
    if isinstance(value, str) and (match := re.fullmatch(_SIZE, value)):
        size = float(match[1]) * _UNITS[match[2].upper()]
        value = int(size) if size <= _LARGEST else _LARGEST + 1
    elif isinstance(value, int) and not isinstance(value, bool) and 0 < value < _SMALLEST:
        raise problem("is a number of bytes", f"a size with its unit, such as {value}GiB")
    if isinstance(value, bool) or not isinstance(value, int) or value < 0:
        raise problem("is not a size", "bytes, or text like 512MiB, 16GiB, 2TB")
    if value > _LARGEST:
        raise problem("is too large", "bytes, or text like 512MiB, 16GiB, 2TB")
    return value


def _label(value: str) -> str:
    # A node label stores the list of all configured keys, separated by commas.
    _refuse_invisible(value)
    if not value.isprintable() or any(mark in value for mark in " ,="):
        raise problem("is not a label", "a key without spaces, commas, equals signs and control characters")
    if value.startswith(RESERVED_LABELS):
        raise problem("is reserved for Metalswarm", f"a key that does not start with {RESERVED_LABELS}")
    return value


def _refuse_invisible(value: str) -> None:
    """Name a character that looks like a space or like nothing. Text that was copied from a document may have one."""
    for mark in value:
        if not mark.isprintable() and unicodedata.category(mark) in ("Zs", "Cf"):
            what = f"contains the character U+{ord(mark):04X} ({unicodedata.name(mark).lower()})"
            raise problem(what, "the same text without it; type it again instead of pasting it")


def _line(value: str) -> str:
    _refuse_invisible(value)
    if not value.isprintable():
        raise problem("is not one line of text", "text without line breaks and control characters")
    return value


def _folder(value: str) -> str:
    if not value.strip() or not value.isprintable() or re.match("~(?!/)", value):
        raise problem("is not a directory", "a path; `~/` is your home directory")
    return value


def _login(value: str) -> str:
    if not re.fullmatch(r"[^\s:]+", value) or not value.isprintable():
        raise problem("is not a login name", "a name without spaces and colons")
    return value


def is_private(host: str) -> bool:
    """Return True if the host in a URL is a private, link-local or loopback address. Names are never private."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    return address.is_private or address.is_loopback


# Serial numbers are often digits only; a float would already have lost some.
Text = Annotated[str, Rules(before=as_written, schema={"type": ["string", "integer"]})]
Serial = Annotated[Text, Rules(_serial, min_length=1)]
LabelKey = Annotated[str, Rules(_label, min_length=1)]
Line = Annotated[str, Rules(_line, before=as_written, schema={"type": ["string", "integer"]})]
Login = Annotated[str, Rules(_login, before=as_written, schema={"type": ["string", "integer"]})]
Name = Annotated[str, Rules(_name, schema={"type": "string", "pattern": f"^{_LABEL}$"})]
Profile = Annotated[
    str,
    Rules(_profile, schema={"type": "string", "pattern": f"^{_LABEL}$", "description": "name of a secret's profile"}),
]
KeySource = Annotated[str, Rules(_key_source, schema={"type": "string", "pattern": f"^({_LABEL}|{_CONFIG_KEY})$"})]
Reason = Annotated[str, Rules(_reason, schema={"type": "string", "minLength": 1})]
Address = Annotated[str, Rules(_address, schema={"type": "string", "anyOf": [{"format": "ipv4"}, {"format": "ipv6"}]})]
Endpoint = Annotated[str, Rules(_endpoint)]
Cidr = Annotated[str, Rules(_cidr, schema={"type": "string", "pattern": r"^\d+(\.\d+){3}/\d+$"})]
Mac = Annotated[str, Rules(_mac)]
Interface = Annotated[str, _INTERFACE]
Url = Annotated[str, Rules(_url, schema={"type": "string", "format": "uri", "pattern": "^https?://"})]
Uuid = Annotated[str, Rules(_uuid, schema={"type": "string", "format": "uuid"})]
HostKey = Annotated[str, Rules(_host_key)]
Fingerprint = Annotated[str, Rules(_fingerprint, schema={"type": "string", "pattern": f"^{_FINGERPRINT}$"})]
Folder = Annotated[str, Rules(_folder, schema={"type": "string", "minLength": 1})]
Flag = Annotated[bool, Rules(strict=True)]
Natural = Annotated[int, Rules(strict=True, ge=0, le=MOST)]
Positive = Annotated[int, Rules(strict=True, ge=1, le=MOST)]
Port = Annotated[int, Rules(strict=True, ge=1, le=65535)]
Mtu = Annotated[int, Rules(strict=True, ge=1280, le=9216)]
Duration = Annotated[
    float,
    Rules(
        before=_duration,
        schema={"anyOf": [{"type": "number", "exclusiveMinimum": 0}, {"type": "string", "pattern": f"^{_DURATION}$"}]},
    ),
]
Size = Annotated[
    int,
    Rules(
        before=size_of,
        schema={"anyOf": [{"type": "integer", "minimum": 0}, {"type": "string", "pattern": f"^{_SIZE}$"}]},
    ),
]
