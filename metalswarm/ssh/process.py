"""Remote processes and tunnels over SSH, with limits for time and output."""

import asyncio
import contextlib
import logging
import os
import secrets
import shlex
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import asyncssh

from metalswarm.settings.access import with_port
from metalswarm.ssh.attempt import Attempt, describe
from metalswarm.ssh.connection import Connection
from metalswarm.ssh.login_shell import NotStarted, Shell
from metalswarm.ssh.trace import note_round_trips

# More than any output that Metalswarm reads, but for backups. The limit protects the memory.
OUTPUT_LIMIT = 32 * 1024 * 1024
_CHUNK = 64 * 1024
# Seconds that the remote time limit exceeds the local one. It ends the process if this program is gone.
_REMOTE_GRACE = 10
_KILL_SECONDS = 5.0
_TAG = "METALSWARM_RUN"

# Ends every process with the tag in its environment. The tag is passed on standard input, so that the search does not
# match itself. A signal through the SSH channel would not reach root's processes under sudo. A lost connection brings
# no tag, and an empty one would match sshd, which overwrites its environment with zeros.
_KILL = (
    'read -r tag && [ -n "$tag" ] || exit 0; grep -slzxF -- "$tag" /proc/[0-9]*/environ | '
    'while IFS=/ read -r _ _ pid _; do kill -s "$0" "$pid" 2>/dev/null; done; true'
)


@dataclass(frozen=True)
class Completed:
    """Result of a remote command.

    :ivar rc: exit status; -1 if ended by a signal.
    :ivar stdout: decoded as UTF-8 with replacements; `raw` holds the bytes.
    """

    rc: int
    stdout: str
    stderr: str
    raw: bytes = b""


class Overflow(Exception):
    """Output beyond the limit."""


class Vanished(Exception):
    """Connection lost while the command ran. It may have finished."""


def command_line(argv: Sequence[str], *, sudo: bool, tag: str | None = None, seconds: float | None = None) -> str:
    """Make the shell line that runs `argv` as root in the C locale.

    :param tag: value in the environment by which the process can be found and ended.
    :param seconds: time limit enforced on the host.
    """
    words = ["sudo", "-n", "--"] if sudo else []
    words += ["env", "LC_ALL=C", "LANG=C"]
    if tag:
        words.append(f"{_TAG}={tag}")
    if seconds is not None:
        words += ["timeout", "-k", "5", str(int(seconds) + _REMOTE_GRACE)]
    # `exec` replaces the shell, so that a signal reaches the command itself.
    return "exec " + shlex.join([*words, *argv])


async def execute(
    connection: Connection,
    argv: Sequence[str],
    *,
    sudo: bool,
    stdin: bytes | None,
    seconds: float,
    longest: int = OUTPUT_LIMIT,
) -> Completed:
    """Run `argv` to its end.

    :param seconds: limit for the wait for a session, the connection and the command.
    :param longest: limit for the output, in bytes.
    :raises TimeoutError: not finished within `seconds`; the remote process was ended.
    :raises NotStarted, Overflow, Vanished, Attempt: as named.
    """
    tag = secrets.token_hex(8)
    line = command_line(argv, sudo=sudo, tag=tag, seconds=seconds)
    shell: Shell | None = None
    try:
        async with asyncio.timeout(seconds), connection.shell() as shell:
            try:
                return await _drain(shell, line, stdin, longest)
            except asyncio.CancelledError, Overflow:
                # A time-out and a cancelled run both arrive as a cancellation. End the remote process too.
                await asyncio.shield(end(connection, tag, sudo, seconds=_KILL_SECONDS))
                raise
    except TimeoutError:
        if shell and shell.waiting:
            raise NotStarted(f"its start-up files did not end within {seconds:.0f} s") from None
        raise


async def _drain(shell: Shell, line: str, stdin: bytes | None, longest: int) -> Completed:
    process = shell.process

    async def feed() -> None:
        # A command may end without reading all its input; its exit status tells the result.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError, asyncssh.Error):
            view = memoryview(stdin or b"")
            for start in range(0, len(view), _CHUNK):
                process.stdin.write(bytes(view[start : start + _CHUNK]))
                await process.stdin.drain()
            process.stdin.write_eof()

    async def collect(reader: asyncssh.SSHReader[bytes]) -> bytes:
        parts = bytearray()
        while chunk := await reader.read(_CHUNK):
            parts += chunk
            if len(parts) > longest:
                raise Overflow
        return bytes(parts)

    try:
        # The empty line proves that the exit status is the command's. Without a reader, the command does not run.
        await shell.start(f"echo && {line}")
        async with asyncio.TaskGroup() as group:
            group.create_task(feed())
            out = group.create_task(collect(process.stdout))
            err = group.create_task(collect(process.stderr))
        await process.wait_closed()
    except BaseExceptionGroup as failures:
        first = failures.exceptions[0]
        if isinstance(first, (asyncssh.Error, OSError)):
            raise Vanished(str(first)) from None
        raise first from None
    except (asyncssh.Error, OSError) as error:
        raise Vanished(str(error)) from None
    if process.exit_status is None and process.exit_signal is None:
        raise Vanished("the host closed the channel without an exit status")
    if not out.result():
        raise Vanished("the host ended the login shell")
    rc = -1 if process.exit_signal is not None or process.exit_status is None else process.exit_status
    raw = out.result()[1:]
    return Completed(rc, raw.decode("utf-8", "replace"), err.result().decode("utf-8", "replace"), raw)


async def end(connection: Connection, tag: str, sudo: bool, *, seconds: float | None = None) -> None:
    """End the processes with this tag; see :func:`command_line`. Does nothing if the host does not answer.

    :param seconds: time limit. Reaching it raises nothing, because a cancelled caller would not read the exception.
    """
    with contextlib.suppress(Exception):
        line = command_line(["sh", "-c", _KILL, "TERM"], sudo=sudo, seconds=_KILL_SECONDS)
        async with asyncio.timeout(seconds), connection.shell(urgent=True) as shell:
            process = await shell.start(line)
            process.stdin.write(f"{_TAG}={tag}\n".encode())
            process.stdin.write_eof()
            await process.wait_closed()


_log = logging.getLogger("metal.ssh")

_STDERR_TAIL = 4096
# Seconds from the end of a command's output to its exit status.
_EXIT_SECONDS = 5.0

Bridge = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


class Tunnel:
    """Local socket that forwards each connection. Runs in the loop thread.

    :ivar bridge: forwards one connection to its end.
    :ivar failure: cause of the last failed connection; None without one.
    """

    def __init__(self, host: str, path: Path, bridge: Bridge) -> None:
        self.host = host
        self.path = path
        self.failure: str | None = None
        self.bridge = bridge
        self._server: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    async def start(self) -> None:
        # The folder has mode 0700 already; this is a second protection.
        self._server = await asyncio.start_unix_server(self._accept, path=str(self.path))
        os.chmod(self.path, 0o600)

    async def stop(self) -> None:
        """Close the socket and end every connection."""
        if self._server is not None:
            self._server.close()
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._tasks.add(task)
        try:
            await self.bridge(reader, writer)
        except asyncio.CancelledError:
            pass  # Only stop() cancels; the stream server would log a cancelled task as an error.
        except Exception as error:
            self.failure = error.seen if isinstance(error, Attempt) else describe(error)
            _log.debug("%s: tunnel connection ended: %s", self.host, self.failure)
        finally:
            self._tasks.discard(task)
            writer.close()
            with contextlib.suppress(Exception, asyncio.CancelledError):
                await writer.wait_closed()


def to_command(connection: Connection, path: Path, command: str, *, lasting: bool = False) -> Tunnel:
    """Make a tunnel that connects each client to the standard streams of a shell line on the host."""

    async def bridge(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async with connection.shell(tunnel=not lasting) as shell:
            process = await shell.start(command)
            tail = asyncio.create_task(_tail(process.stderr))
            try:
                await both_ways(reader, writer, process.stdout, process.stdin, connection)
                async with asyncio.timeout(_EXIT_SECONDS):
                    await process.wait_closed()
                    errors = await tail
            except TimeoutError:
                return  # The command closed its output but still runs; close the channel.
            finally:
                tail.cancel()
            if process.exit_status not in (0, None):
                raise ConnectionError(f"the command ended with status {process.exit_status}: {errors}".rstrip(": "))

    return Tunnel(connection.endpoint.name, path, bridge)


def to_socket(connection: Connection, path: Path, socket: str, command: str) -> Tunnel:
    """Make a tunnel that connects each client to a Unix socket of the host.

    :param command: shell line that does the same with its standard streams. Used if sshd cannot open the socket,
        because its error tells the cause.
    """
    by_command = to_command(connection, path, command)

    async def bridge(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with connection.socket(socket) as (far_reader, far_writer):
                await both_ways(reader, writer, far_reader, far_writer, connection)
        except asyncssh.ChannelOpenError:
            await by_command.bridge(reader, writer)

    return Tunnel(connection.endpoint.name, path, bridge)


def to_port(connection: Connection, path: Path, address: str, port: int) -> Tunnel:
    """Make a tunnel that forwards each connection from the host to `address`:`port`."""

    async def bridge(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with connection.stream(address, port) as (far_reader, far_writer):
                await both_ways(reader, writer, far_reader, far_writer, connection)
        except asyncssh.ChannelOpenError as error:
            raise ConnectionError(f"the host cannot connect to {with_port(address, port)}: {error.reason}") from None

    return Tunnel(connection.endpoint.name, path, bridge)


async def both_ways(
    near_reader: asyncio.StreamReader,
    near_writer: asyncio.StreamWriter,
    far_reader: asyncssh.SSHReader[bytes],
    far_writer: asyncssh.SSHWriter[bytes],
    connection: Connection,
) -> None:
    """Copy both directions until the far side ends. If only the near side ends, still copy the answer.

    The caller closes the near side after it has recorded the far side's error, which the client can then read.
    """
    asked = False

    async def outwards() -> None:
        nonlocal asked
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            while chunk := await near_reader.read(_CHUNK):
                asked = True
                far_writer.write(chunk)
                await far_writer.drain()
            far_writer.write_eof()

    async def inwards() -> None:
        nonlocal asked
        while chunk := await far_reader.read(_CHUNK):
            if asked:
                asked = False
                note_round_trips(connection.endpoint.name, 1, "request")
                connection.note_answer()
            near_writer.write(chunk)
            await near_writer.drain()

    sending = asyncio.create_task(outwards())
    try:
        # A failed write means that the client is gone.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            await inwards()
    finally:
        sending.cancel()
        await asyncio.gather(sending, return_exceptions=True)


async def _tail(reader: asyncssh.SSHReader[bytes]) -> str:
    kept = b""
    with contextlib.suppress(asyncio.CancelledError):
        while chunk := await reader.read(_CHUNK):
            kept = (kept + chunk)[-_STDERR_TAIL:]
    return kept.decode("utf-8", "replace").strip()
