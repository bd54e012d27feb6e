"""SSH connection to one host, shared by threads and reopened when lost. Runs in the loop thread."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

import asyncssh

from metalswarm.errors import HostError, HostFault, SettingsError
from metalswarm.logs.debug_log import logged
from metalswarm.settings.access import with_port
from metalswarm.settings.secrets.ssh_login import SshLogin
from metalswarm.ssh.attempt import NO_ANSWER, Attempt, Verdict, describe, judge
from metalswarm.ssh.forwarding import ForwardingForbidden, is_forbidden
from metalswarm.ssh.host_key import (
    HostKeyCheck,
    algorithms_for,
    mismatch,
    same_key,
)
from metalswarm.ssh.keys import client_keys
from metalswarm.ssh.known_hosts import Listed
from metalswarm.ssh.login_shell import Shell, Shells
from metalswarm.ssh.trace import LOGIN, note_round_trips


async def connected_socket(address: str, port: int, *, seconds: float) -> socket.socket:
    """Connect to the first address that answers.

    The kernel repeats a lost first packet only after 1, 3, 7 and 15 s. Short attempts reach a host sooner after its
    boot.

    :param address: an IP address or a name.
    :param seconds: limit for each address of the name.
    :raises OSError: no address answers; includes TimeoutError.
    """
    loop = asyncio.get_running_loop()
    failed: OSError | None = None
    for family, kind, protocol, _, where in await loop.getaddrinfo(address, port, type=socket.SOCK_STREAM):
        connection = socket.socket(family, kind, protocol)
        try:
            connection.setblocking(False)
            await asyncio.wait_for(loop.sock_connect(connection, where), timeout=seconds)
        except OSError as error:
            connection.close()
            failed = error
        except BaseException:
            connection.close()
            raise
        else:
            return connection
    raise failed or OSError(f"{address} has no IP address")


# Limits for one connection attempt, in seconds: for the network and for the login.
_CONNECT_SECONDS = 5.0
_LOGIN_SECONDS = 20.0
# Pause after a refused login. OpenSSH 9.8 and later (Debian 13) bans a client for 5 s for each refusal, and closes its
# connections when the bans add up to 15 s.
_REFUSED_SECONDS = 5.0
# A connection without an answer for interval x count seconds is dead.
_KEEPALIVE_SECONDS = 5.0
_KEEPALIVE_COUNT = 3
# A server opens a channel within a round trip. After these seconds the connection counts as lost.
_OPEN_SECONDS = 15.0
# Below sshd's default MaxSessions of 10, with one left for a person. Tunnels leave some for commands.
_SESSIONS = 8
TUNNEL_SESSIONS = 5
# An empty set leaves the decision to `HostKeyCheck`. An empty value would mean "the default file".
_NO_KNOWN_HOSTS: tuple[list[str], list[str], list[str]] = ([], [], [])


JUMP = "jump host "
type Streams = tuple[asyncssh.SSHReader[bytes], asyncssh.SSHWriter[bytes]]


@dataclass(frozen=True)
class Endpoint:
    """Address and credentials of a connection.

    :ivar name: for messages: the host's inventory name, or `jump host <address>`.
    :ivar host_key: `type base64`, or None for a first contact.
    :ivar listed: the entries of `known_hosts` that a first contact has to agree with.
    """

    name: str
    address: str
    port: int
    user: str
    key: str
    host_key: str | None
    login: SshLogin = field(repr=False)
    listed: Listed = field(default_factory=Listed)

    @property
    def shown(self) -> str:
        return f"{self.user}@{with_port(self.address, self.port)}"


def _no_sessions(endpoint: Endpoint, error: asyncssh.ChannelOpenError) -> HostError:
    return HostError(
        f"sshd accepts the login of {endpoint.user!r}, but opens no session",
        fault=HostFault.NOT_READY,
        host=endpoint.name,
        seen=error.reason,
        next_step="on the host's console, set MaxSessions to at least 1 in the configuration of sshd, and reload it",
    )


class Connection:
    """Connection to one endpoint that reconnects when lost. All methods run in the loop thread."""

    def __init__(self, endpoint: Endpoint, through: Connection | None) -> None:
        self.endpoint = endpoint
        self.host_key: str | None = endpoint.host_key
        self.through = through
        self._connection: asyncssh.SSHClientConnection | None = None
        self._attempt: asyncio.Task[asyncssh.SSHClientConnection] | None = None
        self._refused: Attempt | None = None
        self._sessions = asyncio.Semaphore(_SESSIONS)
        self._tunnel_sessions = asyncio.Semaphore(TUNNEL_SESSIONS)
        # Targets that sshd allows, or refuses only because nothing listens there.
        self._allowed: set[tuple[str, int]] = set()
        self._urgent_session = asyncio.Semaphore(1)
        self._shells: Shells | None = None
        self._shells_in_use = 0
        self._most_shells = _SESSIONS + 1  # with the urgent one
        self._had_shell = False
        # Takes the sessions beyond sshd's MaxSessions. Waiting for one would not do, because tunnels keep theirs.
        self._overflow: Connection | None = None
        self._key_check: HostKeyCheck | None = None
        self._users = 0
        self._retired = False
        self._closed = False

    async def connect(self) -> asyncssh.SSHClientConnection:
        """Return the open connection, or connect once. Concurrent callers share the attempt.

        :raises Attempt: the attempt failed.
        :raises HostError: HOST_KEY; never retried.
        """
        if self._closed:
            raise HostError(
                "the SSH connections are closed already", fault=HostFault.UNREACHABLE, host=self.endpoint.name
            )
        if self._connection is not None and not self._connection.is_closed():
            return self._connection
        if self._attempt is None or self._attempt.done():
            self._attempt = asyncio.create_task(self._log_in())
            # Read the exception even if all callers were cancelled; otherwise asyncio logs a warning.
            self._attempt.add_done_callback(lambda task: task.cancelled() or task.exception())
        return await asyncio.shield(self._attempt)

    @property
    def is_logging_in(self) -> bool:
        """The server has shown its host key in the current attempt, so it runs."""
        return bool(self._attempt and not self._attempt.done() and self._key_check and self._key_check.seen)

    async def attempt(self, seconds: float) -> None:
        """Call :meth:`connect` with a time limit.

        :raises Attempt: not connected.
        """
        try:
            await asyncio.wait_for(self.connect(), timeout=seconds)
        except TimeoutError:
            raise self._refused or Attempt(Verdict.NOT_YET, f"{self.endpoint.shown}: {NO_ANSWER}") from None

    @contextlib.asynccontextmanager
    async def shell(self, *, tunnel: bool = False, urgent: bool = False) -> AsyncIterator[Shell]:
        """Get a session for one command, within the session limit. Closed at the end of the block.

        A lost connection is reopened once, because nothing has been started yet.

        :param tunnel: use one of the sessions for tunnels.
        :param urgent: use a reserved session, for ending another process.
        :raises Attempt: the host cannot be reached.
        """
        async with contextlib.AsyncExitStack() as stack:
            if tunnel:
                await stack.enter_async_context(self._tunnel_sessions)
            await stack.enter_async_context(self._urgent_session if urgent else self._sessions)
            yield await self._enter_shell(stack, tunnel=tunnel, urgent=urgent)

    async def _enter_shell(self, stack: contextlib.AsyncExitStack, *, tunnel: bool, urgent: bool) -> Shell:
        """Get a session from this connection, or from another one if this one is full."""
        if self._shells_in_use < self._most_shells:
            try:
                return await stack.enter_async_context(self._own_shell(tunnel=tunnel, urgent=urgent))
            except asyncssh.ChannelOpenError as error:
                if self._connection is None or self._connection.is_closed():
                    raise Attempt(Verdict.NOT_YET, f"{self.endpoint.shown}: {error.reason}") from None
                if not (self._had_shell or self._shells_in_use):
                    raise _no_sessions(self.endpoint, error) from None
                self._most_shells = max(1, self._shells_in_use)
        if self._overflow is None:
            self._overflow = Connection(replace(self.endpoint, host_key=self.host_key), self.through)
            self._overflow._retired, self._overflow._closed = self._retired, self._closed
        return await self._overflow._enter_shell(stack, tunnel=tunnel, urgent=urgent)

    @contextlib.asynccontextmanager
    async def _own_shell(self, *, tunnel: bool, urgent: bool) -> AsyncIterator[Shell]:
        async def opened(_: asyncssh.SSHClientConnection) -> tuple[Shells, Shell]:
            shells = self._shells
            assert shells is not None
            # In a spare session, an urgent command could start before the process that it has to end.
            return shells, await (shells.new() if urgent else shells.take(room=self._room))

        with self._use(sessions=1):
            shells, shell = await self._open(opened)
            self._had_shell = True
            if not tunnel and not urgent:
                shells.prepare(room=self._room)
            try:
                yield shell
                if shell.process.returncode is not None:
                    shells.note_answer()
            finally:
                shell.process.close()

    def note_answer(self) -> None:
        """Note that the host has just answered, so that the next command can use a spare session."""
        assert self._shells is not None
        self._shells.note_answer()

    @property
    def _room(self) -> int:
        return max(0, _SESSIONS - self._shells_in_use)

    def stream(self, address: str, port: int) -> contextlib.AbstractAsyncContextManager[Streams]:
        """Open a TCP connection from the host to `address`. Closed at the end of the block. sshd does not limit these.

        :raises Attempt: the host cannot be reached.
        :raises asyncssh.ChannelOpenError: the host cannot connect there.
        """
        return self._streams(lambda connection: connection.open_connection(address, port, encoding=None))

    def socket(self, path: str) -> contextlib.AbstractAsyncContextManager[Streams]:
        """Connect to a Unix socket of the host. Closed at the end of the block.

        :raises: see :meth:`stream`. Also if the user may not open the socket.
        """
        return self._streams(lambda connection: connection.open_unix_connection(path, encoding=None))

    @contextlib.asynccontextmanager
    async def _streams(
        self, opened: Callable[[asyncssh.SSHClientConnection], Awaitable[Streams]]
    ) -> AsyncIterator[Streams]:
        with self._use():
            note_round_trips(self.endpoint.name, 1, "forwarded connection")
            reader, writer = await self._open(opened)
            self.note_answer()
            try:
                yield reader, writer
            finally:
                writer.close()

    @contextlib.asynccontextmanager
    async def listening(self, port: int, target: Path | tuple[str, int]) -> AsyncIterator[Callable[[], bool]]:
        """Forward a loopback port of the host to this machine. Yields a test that the connection is still open.

        :raises Attempt: the host cannot be reached, or the port is in use.
        """

        async def listen(connection: asyncssh.SSHClientConnection) -> tuple[Callable[[], bool], asyncssh.SSHListener]:
            if isinstance(target, Path):
                listener = await connection.forward_remote_port_to_path("127.0.0.1", port, str(target))
            else:
                listener = await connection.forward_remote_port("127.0.0.1", port, *target)
            return (lambda: not connection.is_closed()), listener

        with self._use():
            try:
                is_open, listener = await self._open(listen)
            except asyncssh.ChannelListenError:
                raise Attempt(Verdict.NOT_YET, f"{self.endpoint.shown}: sshd does not open port {port}") from None
            try:
                yield is_open
            finally:
                listener.close()

    async def check_forwarding(self, address: str, port: int) -> None:
        """Check once per connection that sshd forwards to `address`. A closed port and a silent host pass.

        :raises ForwardingForbidden: as named.
        """
        if self._connection is not None and (address, port) in self._allowed:
            return
        try:
            async with asyncio.timeout(_OPEN_SECONDS), self.stream(address, port):
                pass
        except TimeoutError, Attempt:
            return
        except asyncssh.ChannelOpenError as error:
            if is_forbidden(error):
                user, target = self.endpoint.user, with_port(address, port)
                raise ForwardingForbidden(user, target, error.reason, host=self.endpoint.name) from None
        self._allowed.add((address, port))

    async def retire(self) -> None:
        """Close the connection after its last user. Open handles can still use it."""
        self._retired = True
        if self._overflow is not None:
            await self._overflow.retire()
        self._end_if_unused()

    async def close(self) -> None:
        """Close the connection for good and cancel all attempts."""
        self._closed = True
        if self._overflow is not None:
            await self._overflow.close()
        if self._attempt is not None and not self._attempt.done():
            self._attempt.cancel()
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.abort()
            with contextlib.suppress(Exception):
                await asyncio.wait_for(connection.wait_closed(), timeout=1)

    async def _open[T](self, opening: Callable[[asyncssh.SSHClientConnection], Awaitable[T]]) -> T:
        for last in (False, True):
            connection = await self.connect()
            try:
                return await asyncio.wait_for(opening(connection), timeout=_OPEN_SECONDS)
            except (TimeoutError, asyncssh.ConnectionLost, asyncssh.DisconnectError, OSError) as error:
                connection.abort()
                self._drop(connection)
                if last:
                    raise Attempt(Verdict.NOT_YET, describe(error)) from None
            except asyncssh.ChannelOpenError:
                # asyncssh reports a connection lost in between as a refused channel.
                if last or not connection.is_closed():
                    raise
                self._drop(connection)
        raise AssertionError("unreachable")

    @contextlib.contextmanager
    def _use(self, sessions: int = 0) -> Iterator[None]:
        self._users += 1
        self._shells_in_use += sessions
        try:
            yield
        finally:
            self._users -= 1
            self._shells_in_use -= sessions
            self._end_if_unused()

    def _end_if_unused(self) -> None:
        if self._retired and not self._users and self._connection is not None:
            self._connection.close()
            self._connection = None

    def _drop(self, connection: asyncssh.SSHClientConnection) -> None:
        if self._connection is connection:
            self._connection = None

    async def _log_in(self) -> asyncssh.SSHClientConnection:
        with logged("ssh", self.endpoint.name, f"login {self.endpoint.shown}") as call:
            try:
                return await self._dial()
            except Attempt as failed:
                call.result = failed.seen.removeprefix(f"{self.endpoint.shown}: ")
                raise

    async def _dial(self) -> asyncssh.SSHClientConnection:
        endpoint, self._key_check = self.endpoint, None
        if self._refused is not None:
            await asyncio.sleep(_REFUSED_SECONDS)
            self._refused = None
        tunnel = await self._dial_through()
        check = self._key_check = HostKeyCheck(self.host_key, endpoint.listed.accepts)
        expected = (self.host_key,) if self.host_key else endpoint.listed.keys
        try:
            async with client_keys(endpoint.login) as keys:
                sock = None
                if not tunnel:
                    sock = await connected_socket(endpoint.address, endpoint.port, seconds=_CONNECT_SECONDS)
                connection = await asyncssh.connect(
                    endpoint.address,
                    endpoint.port,
                    username=endpoint.user,
                    client_keys=list(keys),
                    client_factory=lambda: check,
                    known_hosts=_NO_KNOWN_HOSTS,
                    server_host_key_algs=algorithms_for(*expected),
                    # First choice only. asyncssh's default, ChaCha20, takes three ciphers for each packet.
                    encryption_algs="^aes256-gcm@openssh.com",
                    tunnel=tunnel or (),
                    sock=sock,
                    config=None,
                    agent_path=None,
                    preferred_auth="publickey",
                    gss_host=None,
                    connect_timeout=_CONNECT_SECONDS + _LOGIN_SECONDS,
                    login_timeout=_LOGIN_SECONDS,
                    keepalive_interval=_KEEPALIVE_SECONDS,
                    keepalive_count_max=_KEEPALIVE_COUNT,
                )
        except SettingsError as error:
            raise Attempt(Verdict.FATAL, "; ".join(error.problems), error.next_step) from None
        except Exception as error:
            if check.seen and self.host_key and not same_key(check.seen, self.host_key):
                is_jump = endpoint.name.startswith(JUMP)
                raise mismatch(endpoint.name, expected=self.host_key, seen=check.seen, jump=is_jump) from None
            if check.seen and not self.host_key and not endpoint.listed.accepts(check.seen):
                raise endpoint.listed.contradiction(endpoint.name, check.seen) from None
            if self.through and is_forbidden(error):
                jump, target = self.through.endpoint, with_port(endpoint.address, endpoint.port)
                raise ForwardingForbidden(jump.user, target, error.reason, host=endpoint.name, jump=jump.name) from None
            banner = " ".join(check.banner.split())
            seen = f"{endpoint.shown}: {describe(error)}" + (f" ({banner[:200]})" if banner else "")
            failed = Attempt(judge(error, banner), seen)
            if check.seen:
                self._refused = failed
            raise failed from None
        assert check.seen is not None
        # First contact: from now on only this key is accepted.
        self.host_key = check.seen
        self._connection = connection
        self._shells = Shells(connection, endpoint.name)
        note_round_trips(endpoint.name, LOGIN, "login")
        self._allowed.clear()
        return connection

    async def _dial_through(self) -> asyncssh.SSHClientConnection | None:
        if self.through is None:
            return None
        try:
            return await self.through.connect()
        except HostError as error:
            error.fault = HostFault.SETUP
            raise
        except Attempt as failed:
            verdict = Verdict.FATAL if failed.verdict is Verdict.FATAL else Verdict.JUMP
            raise Attempt(verdict, f"through {self.through.endpoint.name}: {failed.seen}", failed.next_step) from None
