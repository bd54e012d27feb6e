"""The notifications of a host, as they follow from the configuration. No I/O."""

import re
from dataclasses import dataclass
from urllib.parse import urlsplit

from metalswarm.errors import SettingsError
from metalswarm.settings.secrets.credentials import Credentials, correction

NAME = "notify"


@dataclass(frozen=True)
class NotifySpec:
    """The part of a host in the notifications of a cluster.

    :ivar webhook, heartbeat: names of secrets. Only managers get the second.
    :ivar cluster: its name, for the messages.
    :ivar digest: of the URLs, so that a new one starts an update. Only the inputs of the resource have it.
    """

    webhook: str
    heartbeat: str = ""
    cluster: str = ""
    manager: bool = False
    digest: str = ""


def read_urls(spec: NotifySpec, credentials: Credentials) -> tuple[str, str]:
    """Return the URLs of the webhook and of the heartbeat, which may be empty."""
    return _read_url(spec.webhook, credentials), spec.heartbeat and _read_url(spec.heartbeat, credentials)


def _read_url(name: str, credentials: Credentials) -> str:
    url, key = credentials.secret(name).strip(), f"metalswarm:secret-{name}"
    if not _is_url(url):
        problem = f"{key}: is not a URL for `notify`; allowed: https://... or http://..., in ASCII and without spaces"
        raise SettingsError([problem], next_step=correction(key))
    return url


def _is_url(text: str) -> bool:
    try:
        parts = urlsplit(text)
        return bool(re.fullmatch(r"https?://[!-~]+", text) and parts.hostname and parts.port != 0)
    except ValueError:
        return False
