"""Serial console over IPMI (SOL) with pyghmi, in a process of its own for the reasons in `pyghmi_session.py`."""

import json
import os
import select
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from metalswarm.bmc.errors import AGAIN, advice, failure
from metalswarm.bmc.ipmi.pyghmi_session import end_worker, start_worker
from metalswarm.bmc.rmcp.session import check_lengths
from metalswarm.bmc.rmcp.udp import Endpoint
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline

_SLICE = 0.2  # seconds between two checks for a cancelled run
_LOGOUT_SECONDS = 5.0

_ENABLE = "enable IPMI over LAN and Serial over LAN (SOL) on the BMC's web page {page}, or use the console on that page"
_TAKEN = (BmcFault.NO_SLOT, "its serial console was closed or taken over by somebody else", AGAIN)
# By the beginning of pyghmi's error, which is only text. No next step means that of the fault.
_ERRORS: dict[str, tuple[BmcFault, str, str]] = {
    "SOL Session active for another client": (
        BmcFault.NO_SLOT,
        "its serial console is in use",
        "ask who has it open; an update also listens while it waits for a boot. To take it over: "
        "`metalswarm console {host} --force`",
    ),
    "SOL deactivated": _TAKEN,
    "Remote IPMI console disconnected": _TAKEN,
    "Incorrect password": (BmcFault.AUTH, "wrong password", ""),
    "Unauthorized name": (BmcFault.AUTH, "does not know the user", ""),
}


class SerialConsole:
    """An open serial console. Made by :func:`open_console`; used by one thread."""

    def __init__(self, address: BmcAddress, worker: subprocess.Popen[bytes]) -> None:
        assert worker.stdin
        assert worker.stdout
        self._address = address
        self._keys, self._answers = worker.stdin.fileno(), worker.stdout.fileno()
        os.set_blocking(self._keys, False)
        self._rest = b""
        self._output = b""
        self._error = ""
        self._open = False

    def fileno(self) -> int:
        """Return a descriptor that is readable when there is new output."""
        return self._answers

    def read(self, seconds: float) -> bytes:
        """Return new output; empty if there is none within `seconds`.

        :raises BmcError: the console has ended, and all of its output was returned.
        """
        if not self._output:
            self._receive(seconds)
        output, self._output = self._output, b""
        if self._error and not output:
            raise self._failure()
        return output

    def write(self, keys: bytes) -> int:
        """Send keys without waiting. Return how many were taken."""
        try:
            return os.write(self._keys, keys)
        except BlockingIOError, BrokenPipeError:  # `read` tells why the console has ended
            return 0

    def _start(self, given: dict[str, Any], deadline: Deadline) -> None:
        self.write(json.dumps(given).encode() + b"\n")
        while not self._open:
            deadline.run.pause(0, host=self._address.host)
            if deadline.passed:
                self._error = self._error or f"timeout after {deadline}"
            if self._error:
                raise self._failure()
            self._receive(_SLICE)

    def _receive(self, seconds: float) -> None:
        readable = select.poll()  # select() cannot watch descriptors above 1023
        readable.register(self._answers, select.POLLIN)
        if self._error or not readable.poll(seconds * 1000):
            return
        chunk = os.read(self._answers, 65536)
        *lines, self._rest = (self._rest + chunk).split(b"\n")
        for answer in map(json.loads, lines) if chunk else [{"error": "its process has ended"}]:
            self._open |= "open" in answer
            self._output += bytes.fromhex(answer.get("data", ""))
            self._error = self._error or answer.get("error", "")

    def _failure(self) -> BmcError:
        silent = self._error.startswith(("timeout", "Session", "Connection lost"))
        other = (BmcFault.TIMEOUT if silent else BmcFault.COMMAND, "opens no serial console", _ENABLE)
        if self._open:
            other = (BmcFault.TIMEOUT, "the connection to its serial console was lost", AGAIN)
        fault, what, step = next((known for text, known in _ERRORS.items() if self._error.startswith(text)), other)
        return failure(
            self._address,
            fault,
            what,
            tried=[f"Serial over LAN, UDP port {self._address.port}"],
            seen=f"pyghmi: {self._error}",
            next_step=advice(step, self._address),
        )


@contextmanager
def open_console(
    address: BmcAddress, login: BmcLogin, endpoint: Endpoint, deadline: Deadline, *, force: bool
) -> Iterator[SerialConsole]:
    """Log in and open the serial console. Both end with the block.

    :param deadline: for opening it.
    :param force: take over a console that somebody else has open.
    :raises BmcError: NO_SLOT: the console is in use. AUTH, TIMEOUT, COMMAND: by the BMC's answer.
    """
    check_lengths(address, login.user.encode(), login.password.encode())
    with ExitStack() as stack:
        where = {"address": endpoint.address, "port": endpoint.port, "own_port": endpoint.port}
        if endpoint.route:
            relayed = stack.enter_context(endpoint.route.datagrams(endpoint, deadline.run))
            where |= {"address": "127.0.0.1", "port": relayed.port}
        worker = start_worker("console_worker.py")
        stack.callback(end_worker, worker, _LOGOUT_SECONDS)
        console = SerialConsole(address, worker)
        console._start({**where, "user": login.user, "password": login.password, "force": force}, deadline)
        yield console
