"""The entries that the managers share. Each has all of them on its disk, and Consul carries them, encrypted.

The newer version of an entry wins in both directions. So the managers refill a Consul that has lost its data.
"""

from __future__ import annotations

import fcntl
import hmac
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from .consul import Consul
from .plan import Records
from .proxy import configuration
from .settings import Settings


class Entry(NamedTuple):
    version: int = 0
    value: Any = None


class Store:
    def __init__(self, settings: Settings) -> None:
        self.settings, self.consul = settings, Consul(settings)
        self._file, self._key = Path(settings.home, "entries.json"), Path(settings.home, "key")

    def records(self) -> Records:
        entries = {name: entry.value for name, entry in self._load().items()}
        return Records(entries, self.settings.server, self.settings.seed_number, self.settings.method)

    def save(self, name: str, value: Any) -> None:
        """Write to the disk first, so that a new certificate outlasts a failure of Consul."""
        with self._editing() as entries:
            entries[name] = Entry(max(time.time_ns(), entries.get(name, Entry()).version + 1), value)
        self.sync()

    def sync(self) -> None:
        """Exchange entries with Consul."""
        listing = self.consul.read()
        versions = {name: self._version(name, sealed) for name, sealed in listing.values.items()}
        with self._editing() as entries:
            for name, version in versions.items():
                if version > entries.get(name, Entry()).version:
                    entries[name] = Entry(version, self._open(listing.values[name]))
        written = [
            self.consul.write(name, self._seal(name, entry), listing.indexes.get(name, 0))
            for name, entry in entries.items()
            if entry.version > versions.get(name, 0)
        ]
        if not all(written):
            self.sync()

    @contextmanager
    def _editing(self) -> Iterator[dict[str, Entry]]:
        """Yield the entries, then write them and Traefik's file, which it reloads by itself."""
        with Path(self.settings.home, "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            entries = self._load()
            yield entries
            write_file(self._file, json.dumps(entries))
            write_file(Path(self.settings.proxy_directory, "certificates.yml"), configuration(self.records()))

    def _load(self) -> dict[str, Entry]:
        if not self._file.exists():
            return {}
        return {name: Entry(*entry) for name, entry in json.loads(self._file.read_text()).items()}

    # A sealed entry is "SIGNATURE VERSION CIPHERTEXT". Consul's servers and users need not be managers.

    def _seal(self, name: str, entry: Entry) -> bytes:
        signed = b"%d %b" % (entry.version, self._cipher("-e", json.dumps(entry.value).encode()))
        return self._signature(name, signed) + b" " + signed

    def _version(self, name: str, sealed: bytes) -> int:
        """Return 0 for an entry that no manager has written."""
        signature, _, signed = sealed.partition(b" ")
        return int(signed.partition(b" ")[0]) if hmac.compare_digest(signature, self._signature(name, signed)) else 0

    def _open(self, sealed: bytes) -> Any:
        return json.loads(self._cipher("-d", sealed.split(b" ", 2)[2]))

    def _signature(self, name: str, signed: bytes) -> bytes:
        return (
            hmac.new(b"signature " + self._key.read_bytes(), f"{name} ".encode() + signed, "sha256")
            .hexdigest()
            .encode()
        )

    def _cipher(self, direction: str, data: bytes) -> bytes:
        command = ["openssl", "enc", direction, "-aes-256-ctr", "-pbkdf2", "-pass", f"file:{self._key}"]
        return subprocess.check_output(command, input=data)


def write_file(path: Path, text: str) -> None:
    """Replace a file in one step, also across a power cut. Only its owner can read it."""
    if path.exists() and path.read_text() == text:
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile("w", dir=path.parent, prefix=".", delete=False) as draft:
        try:
            draft.write(text)
            draft.flush()
            os.fsync(draft.fileno())
            Path(draft.name).replace(path)
        finally:
            Path(draft.name).unlink(missing_ok=True)
