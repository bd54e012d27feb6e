"""SSH session for threads: run commands and scripts, read and write files, open tunnels."""

import hashlib
import re
import secrets
import shlex
import shutil
import tempfile
from collections.abc import Callable, Coroutine, Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, AsyncExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from metalswarm.advice import by_bmc, disk_full, disk_read_only, not_root, on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.local.workstation import docker_temporary
from metalswarm.logs.debug_log import logged
from metalswarm.script_files import read_script
from metalswarm.settings.access import Access
from metalswarm.ssh import process as tunnel
from metalswarm.ssh.attempt import Attempt
from metalswarm.ssh.blocked_login import explain_blocked_login
from metalswarm.ssh.connection import Connection
from metalswarm.ssh.idle_clients import IdleClients, Reusable
from metalswarm.ssh.login_shell import NotStarted
from metalswarm.ssh.loop import LoopThread
from metalswarm.ssh.process import OUTPUT_LIMIT, Completed, Overflow, Vanished, command_line, end, execute
from metalswarm.ssh.trace import note_round_trips
from metalswarm.wait import Run

ABSENT = 44

# Reads a script of $1 bytes from standard input and runs it. The rest of standard input belongs to the script. A short
# read means a lost connection; a partial script must not run. With a stricter umask, no service could read new folders.
LOADER = (
    'umask 022; s=$(head -c "$1"); [ "${#s}" -eq "$1" ] || { echo "script arrived incomplete" >&2; exit 97; }; '
    'shift; eval "$s"'
)

READ = f"""
[ -e "$1" ] || [ -L "$1" ] || exit {ABSENT}
exec cat -- "$1"
"""

# Prints of each file its size and a line break, then its content; of a missing one only "-" and a line break.
# Both come from the open file, because another one may replace it meanwhile.
_READ_ALL = """
for path; do
  if [ -e "$path" ] || [ -L "$path" ]; then
    { size=$(stat -Lc %s /dev/stdin); echo "$size"; head -c "$size"; } <"$path"
  else
    echo -
  fi
done
"""

WRITE = read_script(__package__, "write_files.sh")

# Prints the paths that existed.
REMOVE = """
for path; do
  shift
  [ -e "$path" ] || [ -L "$path" ] || continue
  rm -f -- "$path"
  printf '%s\\n' "$path"
  set -- "$@" "$(dirname -- "$path")"
done
[ "$#" -eq 0 ] || sync -- "$@"
"""


# Messages in the C locale, which every command uses.
_DISK_FAULTS = (
    ("Read-only file system", "its file system is read-only", disk_read_only),
    ("No space left on device", "a file system is full", disk_full),
)
_SUDO_REFUSES = re.compile(r"^sudo(-rs)?: .*(must have a tty|(password|authentication) is required)", re.MULTILINE)
_FILE_SECONDS = 120.0
_TUNNEL_SECONDS = 10.0
_TAIL_CHARACTERS = 2000
# Unix socket paths are limited to 108 bytes.
_SOCKET_FOLDER_LIMIT = 80


@dataclass(frozen=True)
class File:
    """File to write.

    :ivar mode: such as 0o600.
    :ivar owner: `user:group`, by name or number.
    """

    path: str
    content: bytes | str = field(repr=False)
    mode: int
    owner: str = "root:root"


class Ssh:
    """Verified connection to one host. Made by :class:`metalswarm.ssh.pool.SshPool`; threads may share it.

    :ivar access: address and login of the host.
    """

    def __init__(
        self, access: Access, connection: Connection, loop: LoopThread, run: Run, clients: IdleClients
    ) -> None:
        self.access = access
        self._connection = connection
        self._loop = loop
        self._run = run
        self._clients = clients
        self._sudo = access.sudo and access.user != "root"
        self._tunnels: dict[Path, tunnel.Tunnel] = {}

    @property
    def host_key(self) -> str:
        """Verified host key as `type base64`; at first contact, the key that was accepted."""
        assert self._connection.host_key is not None
        return self._connection.host_key

    def run(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | str | None = None,
        timeout: float = 60,
        check: bool = True,
    ) -> Completed:
        """Run a command as root in the C locale, without a shell's expansion.

        :param stdin: input of the command; never shown in an error.
        :param timeout: limit in seconds. The remote process is ended then, or when the run is cancelled.
        :param check: raise if the exit status is not 0.
        :raises HostError: COMMAND (with argv, status and the output's tail), TIMEOUT, UNREACHABLE, HOST_KEY.
        :raises Cancelled: the run was cancelled.
        """
        shown = shlex.join(argv)
        return self._execute(list(argv), shown, stdin=_bytes(stdin), timeout=timeout, check=check)

    def script(
        self,
        text: str,
        *args: str,
        stdin: bytes | str | None = None,
        timeout: float = 60,
        check: bool = True,
        longest: int = OUTPUT_LIMIT,
    ) -> Completed:
        """Run a POSIX shell script as root with `-eu`. Its text appears in no process list and on no disk.

        :param args: positional parameters; visible in the host's process list.
        :param stdin: the script's standard input.
        :param longest: limit for its output, in bytes.
        :raises: see :meth:`run`; the error shows the script's first line and its arguments.
        """
        body = text.strip()
        sent = body.encode() + _bytes(stdin)
        argv = ["sh", "-euc", LOADER, "sh", str(len(body.encode())), *args]
        first = body.splitlines()[0] if body else ""
        shown = f"script {first[:80]!r} {shlex.join(args)}".rstrip()
        return self._execute(argv, shown, stdin=sent, timeout=timeout, check=check, longest=longest)

    def read(self, path: str) -> bytes | None:
        """Return the content of a file, or None if it does not exist."""
        done = self.script(READ, path, timeout=_FILE_SECONDS, check=False)
        if done.rc == ABSENT:
            return None
        self.checked(done, f"read {path}")
        return done.raw

    def read_all(self, *paths: str) -> list[bytes | None]:
        """Return the contents of regular files in one round trip, with None for missing ones."""
        rest = self.script(_READ_ALL, *paths, timeout=_FILE_SECONDS).raw
        found: list[bytes | None] = []
        for _ in paths:
            size, _, rest = rest.partition(b"\n")
            found.append(None if size == b"-" else rest[: int(size)])
            rest = rest if size == b"-" else rest[int(size) :]
        return found

    def write(self, path: str, content: bytes | str, *, mode: int, owner: str = "root:root") -> bool:
        """Write a file atomically with its mode and owner. Creates missing folders.

        :param mode: such as 0o600; set, like the owner, before the content is written.
        :param owner: `user:group`, by name or number.
        :returns: True if anything changed.
        """
        return bool(self.write_all([File(path, content, mode, owner)]))

    def write_all(self, files: Sequence[File]) -> frozenset[str]:
        """Write files like :meth:`write`, in one round trip. Return the paths that changed."""
        arguments, sent = [], b""
        for file in files:
            data = _bytes(file.content)
            arguments += [file.path, format(file.mode, "o"), file.owner, str(len(data))]
            sent += hashlib.sha256(data).hexdigest().encode() + b"\n" + data
        done = self.script(WRITE, *arguments, stdin=sent, timeout=_FILE_SECONDS, check=False)
        self.checked(done, f"write {', '.join(file.path for file in files)}")
        return frozenset(done.stdout.splitlines())

    def remove(self, *paths: str) -> bool:
        """Remove files. Return True if any existed."""
        done = self.script(REMOVE, *paths, timeout=_FILE_SECONDS, check=False)
        return bool(self.checked(done, f"remove {', '.join(paths)}").stdout)

    def borrow[R: Reusable](
        self, key: Hashable, connect: Callable[[], AbstractContextManager[R]]
    ) -> AbstractContextManager[R]:
        """Use a client that was connected through a tunnel to this host a moment ago, or else connect a new one.

        :param key: the same for clients that can replace each other.
        """
        return self._clients.borrow((self._connection, self._sudo, key), connect)

    @contextmanager
    def tunnel_command(self, argv: Sequence[str], *, lasting: bool = False) -> Iterator[Path]:
        """Open a local Unix socket. Each connection starts `argv` as root on the host and uses its standard streams.

        :param lasting: it stays open for long, so it must not take one of the sessions for API clients.
        """
        command = command_line(argv, sudo=self._sudo)
        with (
            logged("ssh", self.access.host, shlex.join(argv)),
            self._tunnel(lambda path: tunnel.to_command(self._connection, path, command, lasting=lasting)) as path,
        ):
            yield path

    @contextmanager
    def tunnel_socket(self, socket: str, argv: Sequence[str]) -> Iterator[Path]:
        """Open a local Unix socket. Each connection is forwarded to a Unix socket on the host.

        :param argv: command that connects its standard streams to that socket. It is started for logins that are not
            root, and if sshd cannot open the socket.
        """
        if self._sudo:
            with self.tunnel_command(argv) as path:
                yield path
            return
        command = command_line(argv, sudo=False)
        with self._tunnel(lambda path: tunnel.to_socket(self._connection, path, socket, command)) as path:
            yield path

    @contextmanager
    def tunnel_port(self, port: int, address: str = "127.0.0.1") -> Iterator[Path]:
        """Open a local Unix socket. Each connection is forwarded from the host to a TCP port.

        :raises ForwardingForbidden: sshd does not allow it.
        """
        self.check_forwarding(port, address)
        with self._tunnel(lambda path: tunnel.to_port(self._connection, path, address, port)) as path:
            yield path

    @contextmanager
    def tunnel_back(self, port: int, target: Path | tuple[str, int]) -> Iterator[Callable[[], bool]]:
        """Forward a loopback port of the host to a Unix socket or a TCP port that this workstation reaches.

        It ends with its SSH connection. The yielded function returns True until then.

        :raises HostError: UNREACHABLE, also while a dead connection still holds the port.
        """
        opened = AsyncExitStack()
        try:
            is_open = self._call(opened.enter_async_context(self._connection.listening(port, target)))
        except Attempt as failed:
            what = "the tunnel from the host cannot be opened"
            raise HostError(what, fault=HostFault.UNREACHABLE, host=self.access.host, seen=failed.seen) from None
        try:
            yield is_open
        finally:
            self._loop.finish(opened.aclose(), seconds=_TUNNEL_SECONDS)

    def check_forwarding(self, port: int, address: str = "127.0.0.1") -> None:
        """Check that sshd forwards connections to a TCP port, whether or not the port is open.

        :raises ForwardingForbidden: sshd does not allow it.
        """
        self._call(self._connection.check_forwarding(address, port))

    @contextmanager
    def line(self, command: str) -> Iterator[str]:
        """Make the line by which another SSH client runs a shell command as root. An exception ends its processes."""
        tag = secrets.token_hex(8)
        try:
            # The user's own command line may hold a secret.
            with logged("ssh", self.access.host, "command of another SSH client"):
                yield command_line(["sh", "-c", command], sudo=self._sudo, tag=tag)
        except BaseException:
            self._loop.finish(end(self._connection, tag, self._sudo), seconds=_TUNNEL_SECONDS)
            raise

    def tunnel_failure(self, path: Path) -> str | None:
        """Return the cause of a tunnel's last failed connection. None without one."""
        return self._tunnels[path].failure

    @contextmanager
    def _tunnel(self, make: Callable[[Path], tunnel.Tunnel]) -> Iterator[Path]:
        folder = _private_folder()
        try:
            opened = make(folder / "s")
            self._call(opened.start())
            self._tunnels[opened.path] = opened
            try:
                yield opened.path
            finally:
                del self._tunnels[opened.path]
                # Clean up in a cancelled run too.
                self._loop.finish(opened.stop(), seconds=_TUNNEL_SECONDS)
        finally:
            shutil.rmtree(folder, ignore_errors=True)

    def _execute(
        self,
        argv: list[str],
        shown: str,
        *,
        stdin: bytes,
        timeout: float,
        check: bool,
        longest: int = OUTPUT_LIMIT,
    ) -> Completed:
        host = self.access.host
        failure = partial(HostError, host=host, tried=[shown])
        note_round_trips(host, 1, shown)
        try:
            with logged("ssh", host, shown) as call:
                done = self._call(
                    execute(self._connection, argv, sudo=self._sudo, stdin=stdin, seconds=timeout, longest=longest)
                )
                call.result = f"exit {done.rc}"
        except TimeoutError:
            raise failure(
                "a command did not end in time and was stopped",
                fault=HostFault.TIMEOUT,
                seen=f"still running after {timeout:.0f} s",
                next_step="run the same command again. What is busy on the host: "
                f"{on_host(host, 'top -bn1 | head -n 20')}",
            ) from None
        except Attempt as failed:
            raise failure(
                "the host cannot be reached over SSH",
                fault=HostFault.UNREACHABLE,
                seen=failed.seen,
                next_step="run the same command again. If the host still does not answer, look at its console and its "
                f"network. {by_bmc(host, power='cycle')}",
            ) from None
        except Vanished as gone:
            raise failure(
                "the connection was lost while a command ran; it may have finished",
                fault=HostFault.UNREACHABLE,
                seen=str(gone) or "connection lost",
                next_step="run the same command again, which skips finished steps",
            ) from None
        except NotStarted as ended:
            raise explain_blocked_login(self.access, shown, str(ended)) from None
        except Overflow:
            raise failure(
                f"a command printed more than {longest // 2**20} MiB and was stopped",
                fault=HostFault.COMMAND,
            ) from None
        return self.checked(done, shown) if check else done

    def checked(self, done: Completed, shown: str) -> Completed:
        """Return the result of a command that succeeded, or raise the error of :meth:`run`."""
        if done.rc == 0:
            return done
        output = "; ".join(
            f"{name}: {_tail(text)}"
            for name, text in (("stderr", done.stderr), ("stdout", done.stdout))
            if text.strip()
        )
        for sign, what, advice in _DISK_FAULTS:
            if sign in output:
                raise HostError(
                    what,
                    fault=HostFault.NOT_READY,
                    host=self.access.host,
                    tried=[shown],
                    seen=output,
                    next_step=advice(self.access.host),
                )
        refused = self._sudo and _SUDO_REFUSES.search(done.stderr)
        raise HostError(
            f"a command failed with exit status {done.rc}",
            fault=HostFault.COMMAND,
            host=self.access.host,
            tried=[shown],
            seen=output or "no output",
            next_step=not_root(self.access.host, self.access.user, sudo=True, said=done.stderr) if refused else None,
        )

    def _call[T](self, work: Coroutine[Any, Any, T]) -> T:
        return self._loop.call(work, cancel=self._run.cancel, host=self.access.host)


def _bytes(content: bytes | str | None) -> bytes:
    return content.encode() if isinstance(content, str) else content or b""


def _tail(text: str) -> str:
    text = text.strip()
    return text if len(text) <= _TAIL_CHARACTERS else "..." + text[-_TAIL_CHARACTERS:]


def _private_folder() -> Path:
    folder = Path(tempfile.mkdtemp(prefix="ms-", dir=docker_temporary()))
    if len(str(folder)) > _SOCKET_FOLDER_LIMIT:
        folder.rmdir()
        folder = Path(tempfile.mkdtemp(prefix="ms-", dir="/tmp"))
    return folder
