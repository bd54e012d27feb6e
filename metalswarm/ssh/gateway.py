"""A jump host as the way into another network, for TCP and UDP. It needs no root, and nothing is stored there."""

import asyncio
import contextlib
import socket
from collections.abc import Coroutine, Iterator
from typing import Any

import asyncssh

from metalswarm.errors import HostError
from metalswarm.ssh.attempt import Attempt, Verdict
from metalswarm.ssh.connection import Connection, Streams
from metalswarm.ssh.datagrams import Datagrams, Flow, RelayEnded
from metalswarm.ssh.forwarding import ForwardingForbidden, is_forbidden
from metalswarm.ssh.loop import LoopThread
from metalswarm.ssh.process import both_ways
from metalswarm.wait import Deadline, Pending, wait_until

_CLOSE_SECONDS = 2.0
_DISCARD = 9
# The last attempt before a deadline still gets the time for an answer.
_LEAST_SECONDS = 0.5


class GatewayFailed(Exception):
    """A failure of the jump host itself, which says nothing about the network behind it.

    :ivar next_step: advice, if the jump host has answered; otherwise empty.
    """

    def __init__(self, seen: str, next_step: str = "") -> None:
        self.next_step = next_step
        super().__init__(seen)


class Gateway:
    """Connections from one jump host. Made by :class:`metalswarm.ssh.pool.SshPool`; threads may share it.

    Each method can raise :class:`GatewayFailed`, and `Cancelled` if the deadline's run is cancelled.
    """

    def __init__(self, connection: Connection, loop: LoopThread) -> None:
        self._connection = connection
        self._loop = loop
        self._datagrams = Datagrams(connection)
        self._tasks: set[asyncio.Task[None]] = set()

    def check(self, deadline: Deadline, *, udp: bool, anew: bool) -> None:
        """Wait until the jump host answers.

        :param udp: also start the relay.
        :param anew: do not trust an open connection, whose loss is noticed only after some seconds.
        """
        last = GatewayFailed("no answer in time")

        def probe() -> bool | Pending:
            nonlocal last
            try:
                self._ask(self._reach(udp=udp, anew=anew), deadline)
            except GatewayFailed as failed:
                if failed.next_step:
                    raise
                last = failed
                return Pending(str(failed), False)
            return True

        if not wait_until(f"the {self._connection.endpoint.name} answers", probe, deadline=deadline):
            raise last

    def stream(self, address: str, port: int, deadline: Deadline) -> socket.socket:
        """Connect to a TCP port, and return a local socket for that connection.

        :raises OSError: the jump host cannot connect there; TimeoutError at the deadline.
        """
        near, far = socket.socketpair()
        try:
            self._call(self._connect(address, port, far), deadline)
        except BaseException:
            near.close()
            raise
        return near

    @contextlib.contextmanager
    def flow(self, address: str, port: int, deadline: Deadline) -> Iterator[Flow]:
        """Open a loopback port that stands for a UDP port.

        :param deadline: for opening it.
        """
        flow = self._ask(self._datagrams.open(address, port), deadline)
        try:
            yield flow
        finally:
            self._loop.finish(self._datagrams.close(flow), seconds=_CLOSE_SECONDS)

    async def _reach(self, *, udp: bool, anew: bool) -> None:
        connection = await self._connection.connect()
        if udp:
            await self._datagrams.start()
        if udp and anew:
            # Opening a flow sends no datagram.
            await self._datagrams.close(await self._datagrams.open("127.0.0.1", _DISCARD))
        elif anew:
            # The login may have no shell. Nothing can listen on port 0, so sshd refuses at once, which is an answer.
            with contextlib.suppress(asyncssh.ChannelOpenError):
                (await connection.open_connection("127.0.0.1", 0))[1].close()
        if connection.is_closed():
            raise GatewayFailed("the connection was lost")

    async def _connect(self, address: str, port: int, far: socket.socket) -> None:
        connected: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        # A task of its own, because SSH cannot take back a request: a late connection must still be closed.
        task = asyncio.create_task(self._bridge(address, port, far, connected))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        await connected

    async def _bridge(self, address: str, port: int, far: socket.socket, connected: asyncio.Future[None]) -> None:
        near_reader, near_writer = await asyncio.open_connection(sock=far)
        try:
            reader, writer = await self._open(address, port)
            with contextlib.closing(writer):
                if not connected.done():
                    connected.set_result(None)
                    await both_ways(near_reader, near_writer, reader, writer, self._connection)
        except Exception as error:
            # Afterwards, the user of the socket sees its end.
            if not connected.done():
                connected.set_exception(error)
        finally:
            near_writer.close()

    async def _open(self, address: str, port: int) -> Streams:
        # Not `Connection.stream`: it drops the shared connection if one address does not answer.
        connection = await self._connection.connect()
        try:
            return await connection.open_connection(address, port, encoding=None)
        except asyncssh.ChannelOpenError as error:
            jump = self._connection.endpoint
            if is_forbidden(error):
                raise ForwardingForbidden(jump.user, address, error.reason, host=jump.name, jump=jump.name) from None
            if connection.is_closed():
                raise GatewayFailed("the connection was lost") from None
            raise ConnectionError(error.reason) from None

    def _ask[T](self, work: Coroutine[Any, Any, T], deadline: Deadline) -> T:
        """Run work that needs only the jump host."""
        try:
            return self._call(work, deadline)
        except TimeoutError:
            raise GatewayFailed("no answer in time") from None

    def _call[T](self, work: Coroutine[Any, Any, T], deadline: Deadline) -> T:
        jump = self._connection.endpoint
        try:
            limited = asyncio.wait_for(work, max(_LEAST_SECONDS, deadline.remaining))
            return self._loop.call(limited, cancel=deadline.run.cancel)
        except Attempt as failed:
            login = (
                f"add the public key of profile {jump.key!r} to ~{jump.user}/.ssh/authorized_keys on the {jump.name}. "
                "If user or profile is wrong, correct its entry under `jumps` in the inventory"
            )
            final = failed.verdict in (Verdict.FATAL, Verdict.REFUSED)
            raise GatewayFailed(failed.seen, failed.next_step or (login if final else "")) from None
        except HostError as error:
            raise GatewayFailed(error.brief, error.next_step) from None
        except RelayEnded as ended:
            python = (
                f"install python3 on the {jump.name}, and let {jump.user!r} run commands there. IPMI needs both; "
                "BMCs with `protocol: redfish` do not"
            )
            raise GatewayFailed(str(ended), python if ended.ran else "") from None
        except asyncssh.Error as error:
            raise GatewayFailed(str(error)) from None
