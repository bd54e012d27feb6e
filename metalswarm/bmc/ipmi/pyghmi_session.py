"""IPMI session of pyghmi, for BMCs at which the built-in client cannot log in.

pyghmi has global state, can deadlock in threads and has no limit for a login. So each session is a process of its own,
which is killed at the deadline.
"""

import json
import select
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from metalswarm.bmc.errors import advice, failure
from metalswarm.bmc.rmcp.login import LoginRefused
from metalswarm.bmc.rmcp.packets import Reply, Request
from metalswarm.bmc.rmcp.session import FormerSession, NoReply, check_lengths, refusal
from metalswarm.bmc.rmcp.udp import Endpoint
from metalswarm.errors import BmcError, BmcFault
from metalswarm.logs.debug_log import logged
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.secrets.credentials import BmcLogin
from metalswarm.wait import Deadline

_SLICE = 0.2  # seconds between two checks for a cancelled run
_NO_SLOT_PAUSE = 2.0
_LOGOUT_SECONDS = 2.0
_BUILTIN = "set `hosts.{host}.bmc.driver: builtin` in the inventory, because pyghmi does not work with this BMC"


def start_worker(file: str) -> subprocess.Popen[bytes]:
    """Start a program of this package that talks through its standard streams."""
    # With -P, the worker's directory is not searched for modules: it has a pyghmi.py.
    command = (sys.executable, "-P", str(Path(__file__).with_name(file)))
    # In its own session, a signal for the terminal does not end it before the logout.
    return subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, start_new_session=True
    )


def end_worker(worker: subprocess.Popen[bytes], logout_seconds: float) -> None:
    try:
        worker.communicate(timeout=logout_seconds)
    except subprocess.TimeoutExpired:
        worker.kill()
        worker.communicate()


class PyghmiSession:
    """Implementation of :class:`metalswarm.bmc.ipmi.connection.IpmiSession`. Used by one thread at a time.

    :param endpoint: resolved `address`.
    :param deadline: ends the login and every request.
    :ivar former: always empty; pyghmi cannot close a session of another process.
    """

    def __init__(self, address: BmcAddress, login: BmcLogin, endpoint: Endpoint, deadline: Deadline) -> None:
        self._address = address
        self._login = login
        self._endpoint = endpoint
        self._deadline = deadline
        self._worker: subprocess.Popen[bytes] | None = None
        self._relay = ExitStack()
        self.guid = b""
        self.former: list[FormerSession] = []

    def login(self, *, timeout: float) -> None:
        """Open the session.

        :param timeout: seconds without an answer or a free session until the login fails, within the deadline.
        :raises BmcError: AUTH, PRIVILEGE, SUITE, PROTOCOL at the first refusal. NO_SLOT and TIMEOUT at the timeout;
            pyghmi does not notice a closed port.
        :raises Cancelled: the run was cancelled.
        """
        check_lengths(self._address, self._login.user.encode(), self._login.password.encode())
        limit = self._deadline.within(timeout)
        tried: list[str] = []
        no_slot: BmcError | None = None
        while not limit.passed:
            answer = self._attempt(limit)
            if "guid" in answer:
                self.guid = bytes.fromhex(answer["guid"])
                return
            self.close()
            seen = f"pyghmi: {answer.get('error', 'timeout')}"
            tried.append(f"login {len(tried) + 1}, {seen}")
            if status := answer.get("status"):
                error = refusal(self._address, LoginRefused(seen, status), tried)
                if error.fault is not BmcFault.NO_SLOT:
                    raise error
                no_slot = error
                limit.run.pause(min(_NO_SLOT_PAUSE, limit.remaining), host=self._address.host)
            elif not seen.endswith(("timeout", "Session no longer connected")):
                next_step = advice(_BUILTIN, self._address)
                raise failure(
                    self._address, BmcFault.PROTOCOL, "login failed", tried=tried, seen=seen, next_step=next_step
                )
        seen = "pyghmi: no answer" if tried else "nothing was sent; the deadline had passed"
        raise no_slot or failure(self._address, BmcFault.TIMEOUT, f"no login within {limit}", tried=tried, seen=seen)

    def _attempt(self, limit: Deadline) -> dict[str, Any]:
        where = {"address": self._endpoint.address, "port": self._endpoint.port}
        if route := self._endpoint.route:
            relayed = self._relay.enter_context(route.datagrams(self._endpoint, limit.run))
            where = {"address": "127.0.0.1", "port": relayed.port}
        self._worker = start_worker("pyghmi_worker.py")
        with logged("ipmi", self._address.host, "login") as call:
            answer = self._exchange({**where, "user": self._login.user, "password": self._login.password}, limit)
            call.result = "failed" if "error" in answer else "done"
        return answer

    def request(self, request: Request, limit: Deadline) -> Reply:
        """Send a request and return the answer. Only a `repeatable` one is sent more than once.

        :raises NoReply: no answer in time, which ends the session. The request may have taken effect.
        :raises Cancelled: the run was cancelled.
        """
        if self._worker is None:
            raise NoReply("the session is closed")
        message = {"netfn": request.netfn, "command": request.command, "data": request.data.hex()}
        with logged("ipmi", self._address.host, f"{request.netfn:#04x}/{request.command:#04x}") as call:
            answer = self._exchange({**message, "lun": request.lun, "repeatable": request.repeatable}, limit)
            call.result = f"code {answer['code']:#04x}" if "code" in answer else "no answer"
        if "code" in answer:
            return Reply(answer["code"], bytes.fromhex(answer["data"]))
        self.close()
        raise NoReply(f"pyghmi: {answer.get('error') or f'no answer to {request}'}")

    def _exchange(self, message: dict[str, Any], limit: Deadline) -> dict[str, Any]:
        """Send one line to the worker and return its answer; empty if there is none in time."""
        worker = self._worker
        assert worker
        assert worker.stdin
        assert worker.stdout
        try:
            with suppress(BrokenPipeError):  # the end of its output tells
                worker.stdin.write(json.dumps(message).encode() + b"\n")
                worker.stdin.flush()
            readable = select.poll()  # select() cannot watch descriptors above 1023
            readable.register(worker.stdout, select.POLLIN)
            while not readable.poll(max(0.0, min(_SLICE, limit.remaining)) * 1000):
                limit.run.pause(0, host=self._address.host)
                if limit.passed:
                    return {}
            line = worker.stdout.readline()
        except BaseException:
            self.close()
            raise
        if not line:
            self.close()
            return {"error": f"its process ended with exit code {worker.returncode}"}
        return dict(json.loads(line))

    def patience(self, least: float) -> float:
        return least

    def more_time(self, limit: Deadline) -> str | None:
        """Return no advice for a slow BMC, because pyghmi does not report the time of an answer."""
        return None

    def close(self) -> None:
        """Log out and end the process. Never raises; may be called again."""
        worker, self._worker = self._worker, None
        if worker is None:
            return
        end_worker(worker, _LOGOUT_SECONDS)
        self._relay.close()
