"""Addresses of BMCs as lists have them: alone, with a port, or as the URLs of Metal3 and Ironic."""

import re
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

from metalswarm.settings.access import BmcProtocol
from metalswarm.settings.secrets.credentials import BmcLogin


@dataclass(frozen=True)
class BmcPlace:
    """Parts of the address of a BMC.

    :ivar system: Redfish ID of the server.
    :ivar dropped: the parts that have no setting.
    """

    host: str
    port: int = 0
    protocol: BmcProtocol | None = None
    system: str = ""
    plain_http: bool = False
    login: BmcLogin | None = field(default=None, repr=False)
    dropped: tuple[str, ...] = ()


def split_bmc(text: str) -> BmcPlace:
    """Split the address of a BMC.

    :raises ValueError: it is an invalid URL.
    """
    if "://" not in text and "/redfish/" in text.lower():
        text = f"https://{text}"
    if "://" not in text:
        found = re.fullmatch(r"([^:]+|\[.+\]):(\d{1,9})", text)
        return BmcPlace(found[1], int(found[2])) if found else BmcPlace(text)
    url = urlsplit(text)
    path = re.fullmatch(r"(?:/redfish/v1(?:/Systems(?:/([^/]+))?)?)?/?", url.path, re.IGNORECASE)
    # `http://` alone is usually a link to the web page, and no wish to send the password in plain text.
    dropped = ("http://" if url.scheme == "http" else "", "" if path else url.path, "query" if url.query else "")
    return BmcPlace(
        url.hostname or "",
        url.port or 0,
        BmcProtocol.IPMI if url.scheme == "ipmi" else BmcProtocol.REDFISH,
        system=unquote(path[1] or "") if path else "",
        plain_http=url.scheme.endswith("+http"),
        login=BmcLogin(unquote(url.username), unquote(url.password)) if url.username and url.password else None,
        dropped=tuple(filter(None, dropped)),
    )
