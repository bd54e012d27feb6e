"""UDP through a jump host: one relay process there, and a loopback port here for each flow."""

import asyncio
import contextlib
import itertools
import socket
from pathlib import Path

import asyncssh

from metalswarm.ssh.connection import Connection
from metalswarm.ssh.login_shell import NotStarted
from metalswarm.ssh.process import command_line

_PROGRAM = Path(__file__).with_name("udp_relay.py")
_LARGEST = 2048
_TAIL = 300


class RelayEnded(Exception):
    """The relay did not start, or has ended.

    :ivar ran: the jump host has answered, so the cause is not the connection.
    """

    def __init__(self, seen: str, *, ran: bool) -> None:
        self.ran = ran
        super().__init__(seen)


class Flow:
    """Loopback port that stands for one UDP port behind the jump host. It serves only its first sender.

    :ivar failure: why it is closed; empty while it is open.
    """

    def __init__(self, number: int, relay: asyncssh.SSHWriter[bytes]) -> None:
        self._number = number
        self._relay = relay
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.setblocking(False)
        self._socket.bind(("127.0.0.1", 0))
        self.port: int = self._socket.getsockname()[1]
        self.failure = ""
        self.answered = asyncio.Event()
        self.ended = asyncio.Event()
        asyncio.get_running_loop().add_reader(self._socket, self.forward)

    def tell(self, verb: str, *values: object) -> None:
        with contextlib.suppress(BrokenPipeError):  # the end of the relay's output closes the flow
            self._relay.write(" ".join(map(str, (verb, self._number, *values))).encode() + b"\n")

    def forward(self) -> None:
        """Send the waiting datagrams to the relay."""
        with contextlib.suppress(OSError):
            while True:
                datagram, sender = self._socket.recvfrom(_LARGEST)
                self._socket.connect(sender)
                self.tell("data", datagram.hex())

    def deliver(self, datagram: bytes) -> None:
        with contextlib.suppress(OSError):  # the sender has gone
            self._socket.send(datagram)

    def end(self, reason: str) -> None:
        """Close the port, so that the sender's next datagram is refused."""
        if not self.ended.is_set():
            self.failure = reason
            asyncio.get_running_loop().remove_reader(self._socket)
            self._socket.close()
        self.answered.set()
        self.ended.set()


class Datagrams:
    """Relay on one jump host. All flows share its one SSH session, because sshd allows only ten.

    It and its flows run in the loop thread.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._numbers = itertools.count(1)
        self._flows: dict[int, Flow] = {}
        self._task: asyncio.Task[None] | None = None
        self._started: asyncio.Future[asyncssh.SSHWriter[bytes]] | None = None

    async def start(self) -> asyncssh.SSHWriter[bytes]:
        """Start the relay if it does not run, and return its input when it answers.

        :raises RelayEnded, Attempt, HostError: as named.
        """
        if self._started is None or self._task is None or self._task.done():
            self._started = asyncio.get_running_loop().create_future()
            # Read the exception even if all callers were cancelled; otherwise asyncio logs a warning.
            self._started.add_done_callback(lambda started: started.cancelled() or started.exception())
            self._task = asyncio.create_task(self._serve(self._started))
        return await asyncio.shield(self._started)

    async def open(self, address: str, port: int) -> Flow:
        """Open a flow. It has a `failure` at once if the jump host has no route to the address.

        :raises: see :meth:`start`.
        """
        number = next(self._numbers)
        flow = self._flows[number] = Flow(number, await self.start())
        flow.tell("open", address, port)
        try:
            await flow.answered.wait()
        except BaseException:
            flow.tell("close")
            flow.end("cancelled")
            raise
        return flow

    async def close(self, flow: Flow) -> None:
        """Close a flow after its last datagram, which mostly is a logout, has left the jump host."""
        flow.forward()
        flow.tell("close")
        await flow.ended.wait()

    async def _serve(self, started: asyncio.Future[asyncssh.SSHWriter[bytes]]) -> None:
        line = command_line(["python3", "-I", "-B", "-c", _PROGRAM.read_text("utf-8")], sudo=False)
        failure: Exception = RelayEnded("the connection to the jump host was lost", ran=False)
        try:
            async with self._connection.shell(tunnel=True) as shell:
                process = await shell.start(line)
                process.stdin.write(b"close 0\n")
                while answer := await process.stdout.readline():
                    if not started.done():
                        started.set_result(process.stdin)
                    self._take(answer)
                if said := " ".join((await process.stderr.read()).decode(errors="replace").split()):
                    failure = RelayEnded(said[-_TAIL:], ran=True)
        except (NotStarted, asyncssh.ChannelOpenError) as error:
            failure = RelayEnded(f"no command can be started: {error}", ran=True)
        except asyncssh.Error, OSError:
            pass
        except Exception as error:
            failure = error
        finally:
            if not started.done():
                started.set_exception(failure)
            while self._flows:
                self._flows.popitem()[1].end(str(failure))

    def _take(self, line: bytes) -> None:
        verb, number, value = line.decode(errors="replace").rstrip("\n").split(" ", 2)
        flow = self._flows.get(int(number))
        if flow is None:
            return
        if verb == "data":
            flow.deliver(bytes.fromhex(value))
        elif verb == "open":
            flow.answered.set()
        else:
            self._flows.pop(int(number)).end(value or "closed")
