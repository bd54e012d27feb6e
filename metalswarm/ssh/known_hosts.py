"""The host keys that OpenSSH knows on this workstation. They decide a first contact."""

import shlex
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

import asyncssh

from metalswarm.errors import HostError, HostFault
from metalswarm.ssh.host_key import fingerprint, text_of

_OF_THE_SYSTEM = Path("/etc/ssh/ssh_known_hosts")


class Contradiction(HostError):
    """A host shows another key at the first contact than `known_hosts` has."""


@dataclass(frozen=True)
class Listed:
    """The entries for one address.

    :ivar name: as OpenSSH writes it, like `[192.0.2.1]:2222`.
    :ivar keys, revoked: as `type base64`.
    :ivar files: those that have the entries.
    """

    name: str = ""
    keys: tuple[str, ...] = ()
    revoked: tuple[str, ...] = ()
    files: tuple[Path, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.files)

    def accepts(self, key: str) -> bool:
        return key not in self.revoked and (key in self.keys or not self.keys)

    def contradiction(self, host: str, seen: str) -> Contradiction:
        """Make the error for a key that is not accepted."""
        files = " and ".join(map(str, self.files))
        if seen in self.revoked:
            what, step = f"its host key is revoked in {files}", "give the server new host keys on its console"
        else:
            what = f"its host key differs from the key of {self.name} in {files}"
            remove = " and ".join(
                f"`ssh-keygen -f {shlex.quote(str(file))} -R {shlex.quote(self.name)}`" for file in self.files
            )
            step = (
                f"if the server was reinstalled or replaced, and its console shows this fingerprint too, run {remove}. "
                "Otherwise, another machine answers at this address: correct the address"
            )
        return Contradiction(
            f"{what}; nothing was sent",
            fault=HostFault.HOST_KEY,
            host=host,
            tried=[f"expected {fingerprint(key)}" for key in self.keys],
            seen=fingerprint(seen),
            next_step=step,
        )


class KnownHosts:
    """The user's and the system's file, read at the first question."""

    def lookup(self, address: str, port: int) -> Listed:
        # With a port of its own, asyncssh would fall back on the entry for port 22, which may be another machine.
        name = address if port == 22 else f"[{address}]:{port}"
        keys: list[str] = []
        revoked: list[str] = []
        files = []
        for file, entries in self._files.items():
            trusted, _, refused, *_ = entries.match(name, "", None)
            keys += map(text_of, trusted)
            revoked += map(text_of, refused)
            files += [file] if trusted or refused else []
        return Listed(name, tuple(keys), tuple(revoked), tuple(files))

    @cached_property
    def _files(self) -> dict[Path, asyncssh.SSHKnownHosts]:
        return {file: _read(file) for file in (Path.home() / ".ssh" / "known_hosts", _OF_THE_SYSTEM)}


def _read(file: Path) -> asyncssh.SSHKnownHosts:
    entries = asyncssh.SSHKnownHosts()
    try:
        lines = file.read_text(errors="replace").splitlines()
    except FileNotFoundError, NotADirectoryError:
        return entries
    except OSError as error:
        raise HostError(
            f"no host key can be checked at a first contact, because {file} cannot be read",
            fault=HostFault.SETUP,
            seen=error.strerror,
            next_step="make that file readable, or set `host_key` for each new host in the inventory",
        ) from None
    for line in lines:
        with suppress(ValueError):  # OpenSSH skips a damaged line too
            entries.load(line)
    return entries
