"""The key `backup.volumes` of a cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any
from urllib.parse import urlsplit

from metalswarm.settings.values.fields import Duration, Flag, HostKey, Line, Port, Positive, Profile, Size, is_name
from metalswarm.settings.values.rules import Rules, Setting, problem

__all__ = ["BackupRole", "VolumeBackups"]

_PERIODS = {"hourly": "1h", "daily": "24h", "weekly": "168h"}
_URL = r"((s3|rest):https?://|sftp://\w[\w.-]*@)(\w[\w.-]*|\[[0-9a-f:]+\])(:\d{1,5})?/[\w./~-]*"
_NAME = r"[A-Za-z0-9][\w.-]*"
_TEXTS = {"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}, "minItems": 1}]}


def _places(value: Any) -> Any:
    places = value if isinstance(value, list | tuple) else [value]
    are_hosts = all(isinstance(one, str) and is_name(one) for one in places) and len({*places}) == len(places) > 0
    if are_hosts or (len(places) == 1 and re.fullmatch(_URL, str(places[0]))):
        return places
    urls = "s3:https://SERVER/BUCKET, rest:https://SERVER/PATH or sftp://USER@SERVER//PATH"
    allowed = f"a list of different hosts, or one URL without a password: {urls}"
    raise problem("is not a place for backups", allowed, shown="@" not in str(value))


def _schedule(value: str) -> str:
    if not (value in _PERIODS or re.fullmatch(r"[1-9][0-9]{0,2}[mh]", value)):
        raise problem("is not a schedule", f"{', '.join(_PERIODS)}, or an interval like 15m or 6h")
    return value


def _excluded(value: str) -> str:
    if not re.fullmatch(rf"{_NAME}|({_NAME}:)?(/[^/\n]+)+/?", value):
        allowed = "a name in Docker like shop_data, a host's path like /srv/cache, or a mount like shop_db:/tmp"
        raise problem("is not a volume or a path", allowed)
    return value


def _dumps(given: Mapping[str, str]) -> Mapping[str, str]:
    volumes = {key.partition("/")[0] for key in given if re.fullmatch(f"{_NAME}(/{_NAME})*", key)}
    if len(volumes) < len(given):
        raise problem(f"has the keys {', '.join(given)}", "one for each volume, like shop_data or shop_data/pgdata")
    return given


@dataclass(frozen=True)
class VolumeBackups(Setting):
    """Scheduled backups of the bound volumes, with restic.

    :ivar to: hosts that keep the backups, or the URL of a restic repository.
    :ivar schedule: `hourly`, `daily`, `weekly`, or an interval like `15m`. Days begin at midnight UTC, weeks on
        Thursday.
    :ivar keep: days for which one backup a day is kept. All of the last two days are kept.
    :ivar prune: delete older backups; false for a URL that is append-only.
    :ivar max_pause: longest pause of a volume's containers, in seconds.
    :ivar dump: by volume, a command for its container that prints its files as a tar archive, without a pause.
    :ivar exclude: volumes, paths of hosts, and SERVICE:PATH of anonymous volumes that need no backup.
    :ivar reserve: bytes of disk space that backups and restores leave free.
    :ivar port: TCP port at which the hosts in `to` accept backups.
    :ivar credentials: profile of the secret with the login for the URL.
    :ivar host_key: public key of the SFTP server.
    """

    to: Annotated[tuple[str, ...], Rules(before=_places, schema=_TEXTS)]
    schedule: Annotated[str, Rules(_schedule)] = "daily"
    keep: Positive = 30
    prune: Flag = True
    max_pause: Duration = 30
    dump: Annotated[Mapping[str, Line], Rules(_dumps)] = field(default_factory=dict)
    exclude: tuple[Annotated[str, Rules(_excluded)], ...] = ()
    reserve: Size = 2 * 2**30
    port: Port = 8477
    credentials: Profile | None = None
    host_key: HostKey | None = None

    @property
    def url(self) -> str:
        """Empty if hosts keep the backups."""
        return self.to[0] if ":" in self.to[0] else ""

    @property
    def server(self) -> str:
        """Name or address in the URL."""
        return urlsplit("//" + self.url.partition("//")[2]).hostname or ""

    @property
    def keepers(self) -> tuple[str, ...]:
        return () if self.url else self.to

    @property
    def seconds(self) -> int:
        """Interval of the schedule."""
        text = _PERIODS.get(self.schedule, self.schedule)
        return int(text[:-1]) * (60 if text.endswith("m") else 3600)

    @property
    def excluded(self) -> tuple[str, ...]:
        """Every member can read the backups, and Portainer's data opens the engines of all hosts."""
        return (*self.exclude, "portainer_portainer_data")


@dataclass(frozen=True)
class BackupRole:
    """The part of one host in the backups of a cluster.

    :ivar cluster: its id.
    :ivar addresses: of the keepers.
    :ivar member: it backs up its volumes.
    :ivar maintains: it checks and prunes its own repository, or the one at the URL.
    """

    cluster: str
    settings: VolumeBackups
    addresses: Mapping[str, str] = field(default_factory=dict)
    seed_number: int = 1
    member: bool = True
    maintains: bool = False

    @property
    def keeps(self) -> bool:
        return self.maintains and not self.settings.url
