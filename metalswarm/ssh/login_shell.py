"""SSH sessions in which a shell waits for one command. Some are opened in advance. Runs in the loop thread."""

import asyncio
import secrets
import shlex
import time
from collections import deque

import asyncssh

from metalswarm.ssh.trace import note_round_trips

# Prints the mark $0 on both streams, then reads one line and runs it. A line that arrives in part does not run.
_AWAIT = 'echo "$0" >&2 && echo "$0" && IFS= read -r metalswarm_line && eval "eval $metalswarm_line"'
# A line break inside single quotes, written without one. It is the last of the three characters in IFS.
_LINE_BREAK = "'\"${IFS#??}\"'"
_TAIL = 500
# A session takes two round trips to open, and a command takes one.
_SPARE = 2
# Seconds after the host's last answer in which a spare session is used. Later, opening a new one shows whether the
# connection is lost, while it can still be replaced without the risk of running a command twice.
_FRESH_SECONDS = 1.0
# A busy server frees a session some time after its end. Then another connection takes the command.
_FULL_SECONDS = 1.0


class NotStarted(Exception):
    """A login shell that did not run the command. The text has its exit status and output."""


class Shell:
    """Session for one command. A mark separates the command's output from that of start-up files like `~/.bashrc`.

    :ivar waiting: :meth:`start` waits for the end of the start-up files.
    """

    def __init__(self, process: asyncssh.SSHClientProcess[bytes], mark: str) -> None:
        self.process = process
        self.waiting = False
        self._mark = mark

    @classmethod
    async def open(cls, connection: asyncssh.SSHClientConnection) -> Shell:
        mark = secrets.token_hex(16)
        # A shell that traces its commands also prints the mark. The last word keeps it from the end of that line.
        line = "exec " + shlex.join(["sh", "-c", _AWAIT, mark, "-"])
        return cls(await connection.create_process(line, encoding=None), mark)

    @property
    def has_ended(self) -> bool:
        return self.process.returncode is not None or self.process.is_closing()

    async def start(self, command: str) -> asyncssh.SSHClientProcess[bytes]:
        """Wait for the mark, skip everything before it, and send a shell line. Its input can follow at once.

        :raises NotStarted: the login shell ended without running the command.
        :raises asyncssh.ConnectionLost: as named.
        """
        process = self.process
        self.waiting = True
        said = await asyncio.gather(self._skip_to_mark(process.stdout), self._skip_to_mark(process.stderr))
        if any(text is not None for text in said):
            await process.wait_closed()
            if process.exit_status is None or process.exit_signal is not None:
                raise asyncssh.ConnectionLost("the host ended the login shell")
            output = "; ".join(filter(None, said)) or "no output"
            raise NotStarted(f"it ended with status {process.exit_status}; {output}")
        self.waiting = False
        if self.has_ended:
            raise asyncssh.ConnectionLost("the host ended the login shell")
        process.stdin.write(shlex.quote(command).replace("\n", _LINE_BREAK).encode() + b"\n")
        return process

    async def _skip_to_mark(self, stream: asyncssh.SSHReader[bytes]) -> str | None:
        """Return None at the mark. If the stream ends without it, return the end of its text."""
        try:
            await stream.readuntil(f"{self._mark}\n".encode())
        except asyncio.IncompleteReadError as ended:
            text = " ".join(ended.partial.decode("utf-8", "replace").split())[-_TAIL:]
            if not stream.at_eof():
                raise NotStarted(f"its start-up files print without end; {text}") from None
            return text
        return None


class Shells:
    """Sessions of one connection. Spare ones open while a command runs, so the next command takes one round trip."""

    def __init__(self, connection: asyncssh.SSHClientConnection, host: str) -> None:
        self._connection = connection
        self._host = host
        self._spare: deque[asyncio.Task[Shell | None]] = deque()
        self._most = _SPARE
        self._answered = time.monotonic()

    def note_answer(self) -> None:
        """Note that the host has just answered on this connection."""
        self._answered = time.monotonic()

    async def take(self, *, room: int) -> Shell:
        """Return a spare session if one can be used, or else a new one.

        :param room: number of spare sessions that fit beside it.
        """
        while self._spare and time.monotonic() - self._answered < _FRESH_SECONDS:
            shell = await self._spare.popleft()
            if shell and not shell.has_ended:
                return shell
        self._close_spare(keep=room)
        return await self.new()

    async def new(self) -> Shell:
        """Open a session. If the server refuses it, retry for a moment."""
        note_round_trips(self._host, 2, "session")
        limit = time.monotonic() + _FULL_SECONDS
        while True:
            try:
                return await Shell.open(self._connection)
            except asyncssh.ChannelOpenError:
                if self._connection.is_closed() or time.monotonic() > limit:
                    raise
                self._most = 0
                self._close_spare(keep=0)
                await asyncio.sleep(0.1)

    def prepare(self, *, room: int) -> None:
        """Open spare sessions in the background, unless the server has refused a session before."""
        while len(self._spare) < min(self._most, room):
            self._spare.append(asyncio.create_task(self._open_spare()))

    async def _open_spare(self) -> Shell | None:
        try:
            return await Shell.open(self._connection)
        except asyncssh.Error, OSError:
            # The next command opens its own session, and reports the error if it lasts.
            self._most = 0
            return None

    def _close_spare(self, *, keep: int) -> None:
        while len(self._spare) > keep:
            self._spare.pop().add_done_callback(_close)


def _close(opening: asyncio.Task[Shell | None]) -> None:
    if not opening.cancelled() and (shell := opening.result()):
        shell.process.close()
