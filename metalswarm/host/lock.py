"""A lock on a host that lasts no longer than the process that took it, so nobody ever has to break it."""

import socket
import threading
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import Literal

from metalswarm.errors import HostError, HostFault
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

Mode = Literal["shared", "exclusive"]

_SCRIPT = HostScript.load(__package__, "lock.sh")
_ANSWER_SECONDS = 30
_HEARTBEAT_SECONDS = 10.0
# A workstation that loses its power or network closes no connection. The host then ends the lock after this time.
_SILENCE_SECONDS = 60


@dataclass(frozen=True)
class Busy:
    """A lock that another process holds."""

    holder: str


class HeldLock:
    """A lock that this process holds, until it is closed or its connection ends."""

    def __init__(self, channel: socket.socket, resources: ExitStack) -> None:
        self._channel, self._resources = channel, resources
        self._ended = threading.Event()
        self._heartbeat = threading.Thread(target=self._keep_alive, name="host-lock", daemon=True)
        self._heartbeat.start()

    @property
    def is_held(self) -> bool:
        return not self._ended.is_set()

    def close(self) -> None:
        with suppress(OSError):  # the connection has ended already
            self._channel.shutdown(socket.SHUT_RDWR)
        self._heartbeat.join()
        self._resources.close()

    def _keep_alive(self) -> None:
        with suppress(OSError):
            while self._stays_open(_HEARTBEAT_SECONDS):
                self._channel.sendall(b"\n")
        self._ended.set()

    def _stays_open(self, seconds: float) -> bool:
        self._channel.settimeout(seconds)
        try:
            return bool(self._channel.recv(1))
        except TimeoutError:
            return True


def try_lock(ssh: Ssh, path: str, mode: Mode, holder: str) -> HeldLock | Busy:
    """Lock a file on a host, unless another process has it.

    :param holder: one line, shown to those who find the lock busy.
    :raises HostError: the host gave neither answer.
    """
    command = ["bash", "-c", _SCRIPT.text, _SCRIPT.name, path, mode, holder, str(_SILENCE_SECONDS)]
    with ExitStack() as resources:
        tunnel = resources.enter_context(ssh.tunnel_command(command, lasting=True))
        channel = resources.enter_context(socket.socket(socket.AF_UNIX))
        channel.settimeout(_ANSWER_SECONDS)
        try:
            channel.connect(str(tunnel))
            with channel.makefile(encoding="utf-8", errors="replace") as lines:
                answer = lines.readline().strip()
        except OSError as error:
            answer = str(error)
        if answer == "held":
            return HeldLock(channel, resources.pop_all())
        if answer.startswith("busy"):
            return Busy(answer.removeprefix("busy").strip())
        raise HostError(
            f"cannot lock {path}",
            fault=HostFault.COMMAND,
            host=ssh.access.host,
            seen=ssh.tunnel_failure(tunnel) or answer or "the connection ended",
            next_step="run the same command again. If it fails again, run `metalswarm status`",
        )
