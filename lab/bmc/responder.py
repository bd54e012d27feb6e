"""Small BMC for what ipmi_sim lacks: cipher suite 17, faults by rules, hundreds of BMCs in one process.

Written from the specification, IPMI 2.0; shares no code with the client in metalswarm.
"""

import heapq
import itertools
import os
import selectors
import socket
import struct
import threading
import time
from collections.abc import Iterable, Iterator
from typing import Any, Protocol

from lab.bmc.chassis import BootFlags, Machine, MemoryMachine, boot_clock
from lab.bmc.commands import CLOSE_SESSION, Commands, UserTable, event_of
from lab.bmc.session import (
    ENCRYPTED,
    OPEN,
    PLAIN,
    RAKP1,
    RAKP3,
    RMCP,
    Behaviour,
    Logins,
    Session,
    decrypt,
    encrypt,
    message,
    pong,
)
from lab.faults.rules import Action, ActiveFaults, Rule


class _Bmc(Protocol):
    def answer(self, datagram: bytes) -> Iterable[tuple[float, bytes]]: ...


class UdpServer:
    """Thread that serves many BMCs, each at a port of its own; any thread may add and remove them."""

    def __init__(self) -> None:
        self._selector = selectors.DefaultSelector()
        self._lock = threading.Lock()
        self._sockets: dict[int, socket.socket] = {}
        self._late: list[tuple[float, int, socket.socket, bytes, Any]] = []
        self._number = itertools.count()
        self._waker, self._wakened = socket.socketpair()
        self._selector.register(self._wakened, selectors.EVENT_READ)
        self._closed = False
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def add(self, bmc: _Bmc, address: str, port: int = 0) -> tuple[str, int]:
        """Serve `bmc` at a port of a loopback address, 0 for a free one; return address and port.

        :raises OSError: the port is in use.
        """
        opened = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
        try:
            opened.bind((address, port))
        except OSError:
            opened.close()
            raise
        opened.setblocking(False)
        with self._lock:
            self._sockets[id(bmc)] = opened
        where: tuple[str, int] = opened.getsockname()[:2]
        self._selector.register(opened, selectors.EVENT_READ, bmc)
        self._waker.send(b"x")
        return where

    def remove(self, bmc: _Bmc) -> None:
        """Close the port of a BMC, if it has one."""
        with self._lock:
            opened = self._sockets.pop(id(bmc), None)
            if opened is not None:
                self._selector.unregister(opened)
                opened.close()

    def close(self) -> None:
        """Close all ports and end the thread."""
        self._closed = True
        self._waker.send(b"x")
        self._thread.join()
        with self._lock:
            for opened in self._sockets.values():
                opened.close()
            self._sockets.clear()
        self._selector.close()
        self._waker.close()
        self._wakened.close()

    def _serve(self) -> None:
        while not self._closed:
            wait = max(0.0, self._late[0][0] - time.monotonic()) if self._late else None
            for key, _ in self._selector.select(wait):
                if key.fileobj is self._wakened:
                    self._wakened.recv(64)
                else:
                    self._receive(key.fileobj, key.data)
            while self._late and self._late[0][0] <= time.monotonic():
                _, _, opened, answer, peer = heapq.heappop(self._late)
                self._send(opened, answer, peer)

    def _receive(self, opened: Any, bmc: _Bmc) -> None:
        try:
            datagram, peer = opened.recvfrom(2048)
        except OSError:  # the BMC was removed, or no datagram is there
            return
        for delay, answer in bmc.answer(datagram):
            if delay:
                heapq.heappush(self._late, (time.monotonic() + delay, next(self._number), opened, answer, peer))
            else:
                self._send(opened, answer, peer)

    def _send(self, opened: socket.socket, answer: bytes, peer: Any) -> None:
        try:
            opened.sendto(answer, peer)
        except OSError:  # the client or the BMC is gone
            return


_ASF = b"\x06\x00\xff\x06"
_KINDS = {OPEN: "open", RAKP1: "rakp1", RAKP3: "rakp3", ENCRYPTED: "command"}


class Responder:
    """BMC at one UDP port.

    Rules match these events: `in:ping|open|rakp1|rakp3|command` and `out:...` for datagrams, `login:open:<suite>`,
    `password`, `bad login`, and commands as :func:`lab.bmc.commands.event_of` names them.

    :param machine: machine to control; by default one in memory.
    :param port: UDP port; 0 for a free one.
    :param server: thread that serves the port; by default one of its own.
    :ivar log: all datagrams, as (payload type, IPMI netfn and command or None).
    :ivar faults: rules in force; may be replaced.
    :ivar users: user and password commands.
    """

    def __init__(
        self,
        user: str,
        password: str,
        behaviour: Behaviour | None = None,
        *,
        address: str = "127.0.0.1",
        port: int = 0,
        machine: Machine | None = None,
        guid: bytes | None = None,
        faults: ActiveFaults | None = None,
        server: UdpServer | None = None,
    ) -> None:
        self.behaviour = behaviour or Behaviour()
        self.faults = faults or ActiveFaults()
        self.machine = machine or MemoryMachine()
        self.log: list[tuple[int, tuple[int, int] | None]] = []
        identity = guid or os.urandom(16)
        self._logins = Logins(user.encode(), password.encode(), identity, self.behaviour, self.faults, boot_clock)
        self.users = UserTable()
        accounts = self.users.commands(user.encode(), lambda: self._logins.password, self._keep_password)
        self._commands = Commands(self.machine, identity, self.behaviour, self.faults, boot_clock, accounts)
        self._silent_until = 0.0
        self._own_server = UdpServer() if server is None else None
        self._server = server or self._own_server
        assert self._server
        self.address, self.port = self._server.add(self, address, port)

    @property
    def executed(self) -> list[int]:
        """List the numbers of the chassis controls that were carried out, in order."""
        return self._commands.executed

    @property
    def options(self) -> dict[int, bytes]:
        return self._commands.options

    @property
    def restore(self) -> int:
        """Return the number of the power restore policy."""
        return self.machine.restore()

    @restore.setter
    def restore(self, value: int) -> None:
        self.machine.set_restore(value)

    @property
    def most_open(self) -> int:
        """Return the highest number of sessions at the same time."""
        return self._logins.most_open

    @property
    def last_suite(self) -> int:
        """Return the cipher suite of the last session; 0 before the first one."""
        return self._logins.last_suite

    def set_password(self, password: str) -> None:
        self._keep_password(password.encode())

    def _keep_password(self, password: bytes) -> None:
        self._logins.password = password

    @property
    def bad_logins(self) -> int:
        """Return the number of logins with a wrong password since the last correct one."""
        return self._logins.bad

    @property
    def open_slots(self) -> int:
        return len(self._logins.sessions)

    @property
    def open_sessions(self) -> int:
        """Count the sessions that are logged in. `open_slots` also counts unfinished logins."""
        return sum(bool(session.integrity) for session in self._logins.sessions.values())

    @property
    def memory(self) -> MemoryMachine:
        """Return the machine in memory."""
        assert isinstance(self.machine, MemoryMachine)
        return self.machine

    @property
    def power(self) -> int:
        return self.memory.power

    @power.setter
    def power(self, value: int) -> None:
        self.memory.power = value

    @property
    def flags(self) -> bytes:
        return self.memory.kept.data

    @flags.setter
    def flags(self, value: bytes) -> None:
        self.memory.kept = BootFlags(value)

    def forget_sessions(self) -> None:
        """End all sessions without telling the clients, like a restart."""
        self._logins.sessions.clear()

    def close(self) -> None:
        """Close the port."""
        if self._server:
            self._server.remove(self)
        if self._own_server:
            self._own_server.close()

    def answer(self, datagram: bytes) -> Iterator[tuple[float, bytes]]:
        """Answer a datagram: each answer with its delay in seconds. Like a real BMC, ignore unreadable ones."""
        if boot_clock() < self._silent_until:
            return
        incoming = f"in:{_name(datagram)}"
        if self.faults.pick(incoming, Action.DROP):
            return
        delay = self.faults.pick(incoming, Action.DELAY)
        # A datagram that the network has duplicated arrives twice.
        for _ in range(2 if self.faults.pick(incoming, Action.DOUBLE) else 1):
            try:
                answers = self._respond(datagram)
            except IndexError, KeyError, ValueError, struct.error:
                continue
            for answer in answers:
                outgoing = f"out:{_name(datagram)}"
                if self.faults.pick(outgoing, Action.DROP):
                    continue
                for _ in range(2 if self.faults.pick(outgoing, Action.DOUBLE) else 1):
                    yield delay.latency if delay else 0.0, answer

    def _respond(self, datagram: bytes) -> list[bytes]:
        if datagram[:4] == _ASF:
            return [pong(datagram)] if datagram[8] == 0x80 else []
        if datagram[:4] != RMCP:
            return []
        if datagram[4] == 0:
            return self._sessionless(datagram)
        kind, number, _, length = struct.unpack_from("<BIIH", datagram, 5)
        self.log.append((kind, None))
        if kind in self.behaviour.silent:
            return []
        if self.behaviour.drop.get(kind, 0) > 0:
            self.behaviour.drop[kind] -= 1
            return []
        if kind == ENCRYPTED:
            return self._encrypted(self._logins.sessions[number], datagram)
        answer = self._logins.answer(kind, datagram[16 : 16 + length])
        return [RMCP + b"\x06" + struct.pack("<BIIH", kind + 1, 0, 0, len(answer)) + answer] if answer else []

    def _sessionless(self, datagram: bytes) -> list[bytes]:
        request = datagram[14 : 14 + datagram[13]]
        answer = message(
            0x07, request[4] >> 2, request[5], self._commands.execute_sessionless(request[5], request[6:-1])
        )
        return [PLAIN + bytes((len(answer),)) + answer]

    def _encrypted(self, session: Session, datagram: bytes) -> list[bytes]:
        request = decrypt(session, datagram)
        if request is None:
            return []
        session.since = boot_clock()
        netfn, number, command, data = request[1] >> 2, request[4] >> 2, request[5], request[6:-1]
        self.log[-1] = (ENCRYPTED, (netfn, command))
        event = event_of(netfn, command, data)
        if (netfn, command) != CLOSE_SESSION and (rule := self.faults.pick(event, Action.FREEZE)):
            self._silent_until = boot_clock() + rule.latency
            return []
        body = self._commands.execute(netfn, command, data)
        if rule := self.faults.pick(event, Action.RESTART):
            self._restart(rule)
            return []
        answers = [
            encrypt(session, message(netfn + 1, number, command, body))
            for _ in range(2 if self.behaviour.double else 1)
        ]
        if (netfn, command) == CLOSE_SESSION:
            self._logins.sessions.pop(session.bmc_id, None)
        return answers

    def _restart(self, rule: Rule) -> None:
        self._silent_until = boot_clock() + rule.latency
        self.forget_sessions()


def _name(datagram: bytes) -> str:
    """Name a datagram for rules."""
    if datagram[:4] == _ASF:
        return "ping"
    return _KINDS.get(datagram[5], "other") if len(datagram) > 5 and datagram[4] else "outside"
