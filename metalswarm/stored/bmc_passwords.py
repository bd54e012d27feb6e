"""Local journal of changed BMC passwords. It holds names of credential profiles, never a secret."""

import json
import os
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path
from typing import IO

from metalswarm.errors import MetalError
from metalswarm.local.local_files import needed, reason, write_file
from metalswarm.paths import path_exists
from metalswarm.settings.access import BmcAddress


class Phase(StrEnum):
    CHANGING = "changing"
    CHANGED = "changed"


@dataclass(frozen=True)
class Change:
    """Change of one BMC's password from one credential profile to another.

    :ivar at: address and port of the BMC.
    :ivar before: the old profile while changing; afterwards the profile named in the settings.
    :ivar after: the new profile.
    :ivar phase: CHANGING: one of the two passwords works. CHANGED: a login has confirmed `after`.
    :ivar kept: the BMC accepted the new password and does not report another one. No login has confirmed it yet.
    :ivar tried: profiles of unconfirmed logins, in order.
    :ivar refused: those of them that the BMC refused.
    :ivar since: time in UTC, ISO 8601.
    """

    at: str
    before: str
    after: str
    phase: Phase
    kept: bool = False
    tried: tuple[str, ...] = ()
    refused: tuple[str, ...] = ()
    since: str = ""


class PasswordRecords:
    """Folder with one file (mode 0600) for each BMC whose working profile differs from the settings."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def read(self, address: BmcAddress) -> Change | None:
        """Read the change of this BMC. Ignore one that was recorded for another address of the host."""
        path = self._path(address.host)
        try:
            text = path.read_text(encoding="utf-8")
        except FileNotFoundError:
            return None
        except OSError as error:
            raise self._file_error(address.host, error, path) from None
        try:
            data = json.loads(text)
            lists = {key: tuple(data[key]) for key in ("tried", "refused")}
            change = Change(**{**data, "phase": Phase(data["phase"]), **lists})
        except ValueError, KeyError, TypeError:
            raise MetalError(
                "cannot read the local journal of its BMC's password",
                host=address.host,
                seen=text[:80],
                next_step=f"run `metalswarm bmc password {address.host} --forget`, if the configured login is "
                f"right. The damaged file is {path}",
            ) from None
        return change if change.at == spell(address) else None

    def write(self, address: BmcAddress, change: Change) -> None:
        """Write the change atomically and flush it to disk."""
        write_file(self._path(address.host), json.dumps(asdict(change)) + "\n", mode=0o600, flush=True)
        self._flush_folder()

    def forget(self, host: str) -> None:
        path = self._path(host)
        if path_exists(path):
            path.unlink()
            self._flush_folder()

    def open_lock(self, host: str) -> IO[str]:
        """Open the empty file by which processes lock a host's BMC."""
        path = self._path(host, ".lock")
        try:
            self._folder.mkdir(parents=True, exist_ok=True)
            return open(os.open(path, os.O_RDWR | os.O_CREAT, 0o600))
        except OSError as error:
            raise self._file_error(host, error, path) from None

    def _file_error(self, host: str, error: OSError, path: Path) -> MetalError:
        return MetalError(
            "cannot use the local journal of its BMC's password; no login was tried",
            host=host,
            seen=reason(error, path),
            next_step=needed(path.parent),
        )

    def _path(self, host: str, suffix: str = ".json") -> Path:
        return self._folder / f"{host}{suffix}"

    def _flush_folder(self) -> None:
        folder = os.open(self._folder, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


def spell(address: BmcAddress) -> str:
    return f"{address.address} port {address.port}"
