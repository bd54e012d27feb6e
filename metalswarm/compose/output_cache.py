"""Output of Docker's `config` commands from earlier runs, because each start takes much longer than its work.

An entry's name and its encryption key are both derived from the seed and from all inputs of the command. So changed
inputs find no entry, and only somebody who already has the secrets in an entry can read it.
"""

import hmac
import json
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from metalswarm.local.workstation import user_cache

_FORMAT = 1
_KEPT_SECONDS = 14 * 86400
_VERSION_SECONDS = 60
_NONCE_BYTES = 12


class Output(NamedTuple):
    """The result of a command.

    :ivar directory: a temporary directory that its texts may name.
    """

    status: int
    stdout: str
    stderr: str
    directory: str = ""


Inputs = Callable[[], object]
"""Returns everything that a command reads, as plain values; None if that is not known."""


def cache_directory() -> Path:
    return Path(user_cache(), "compose")


def stamp_of(path: str) -> tuple[int, ...]:
    """Return numbers that change with each write to a file, also one that restores its content and its time."""
    status = os.stat(path)
    return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


class OutputCache:
    """The cache, for one reading of the Docker stacks. If it is damaged or cannot be written, the commands just run.

    :param seed: keeps others from testing guessed secrets against an entry. Empty if no secret of the stack is read.
    """

    def __init__(self, seed: bytes) -> None:
        self._seed, self._directory = seed, cache_directory()
        self._lock = threading.Lock()
        self._versions: dict[str, bytes] = {}
        self._is_pruned = False

    def output(self, program: str, inputs: Inputs, run: Callable[[], Output]) -> Output:
        """Return the stored output for these inputs, or run the command. Failures are not stored."""
        entry = self._entry(program, inputs())
        if entry is None:
            return run()
        if stored := entry.read():
            return stored
        output = run()
        # A file may have been edited while the command ran.
        if output.status == 0 and self._entry(program, inputs()) == entry:
            with suppress(OSError):
                entry.write(output)
                self._prune_once()
        return output

    def _entry(self, program: str, inputs: object) -> _Entry | None:
        if inputs is None:
            return None
        try:
            whole = (_FORMAT, program, stamp_of(program), self._version(program), inputs)
        except OSError, subprocess.SubprocessError:
            return None
        digest = hmac.digest(self._seed, f"metalswarm/output\0{whole!a}".encode(), "sha512")
        return _Entry(self._directory / f"{digest[:20].hex()}.output", key=digest[32:])

    def _version(self, program: str) -> bytes:
        """Ask the program, because the file may be a launcher that stays the same, as with Snap."""
        with self._lock:
            if program not in self._versions:
                done = subprocess.run([program, "--version"], capture_output=True, timeout=_VERSION_SECONDS, check=True)
                self._versions[program] = done.stdout
            return self._versions[program]

    def _prune_once(self) -> None:
        if not self._is_pruned:
            self._is_pruned = True
            _remove_old(self._directory.glob("*.output"))


class _Entry(NamedTuple):
    """A file with a nonce and an encrypted output. A program without Docker stacks does not load the cipher."""

    path: Path
    key: bytes

    def read(self) -> Output | None:
        from cryptography.exceptions import InvalidTag
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        try:
            stored = self.path.read_bytes()
            return Output(*json.loads(AESGCM(self.key).decrypt(stored[:_NONCE_BYTES], stored[_NONCE_BYTES:], None)))
        except OSError, ValueError, InvalidTag:
            return None

    def write(self, output: Output) -> None:
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        nonce = os.urandom(_NONCE_BYTES)
        self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.NamedTemporaryFile(dir=self.path.parent, suffix=self.path.suffix, delete=False) as file:
            file.write(nonce + AESGCM(self.key).encrypt(nonce, json.dumps(output).encode(), None))
        os.replace(file.name, self.path)


def _remove_old(files: Iterable[Path]) -> None:
    oldest = time.time() - _KEPT_SECONDS
    for file in files:
        with suppress(FileNotFoundError):  # another run has removed it
            if file.stat().st_mtime < oldest:
                file.unlink()
