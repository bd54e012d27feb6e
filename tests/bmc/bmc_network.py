"""A network namespace for BMCs, which the workstation reaches only through a real sshd in it."""

import contextlib
import ctypes
import socket
import subprocess
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

from tests.unit.ssh.loopback_sshd import Sshd

T = TypeVar("T")

_CLONE_NEWNET = 0x40000000


def _enter_new_network() -> None:
    """Move this thread, and all that it starts from now on, into a namespace that has only loopback."""
    assert ctypes.CDLL(None).unshare(_CLONE_NEWNET) == 0
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def _copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while chunk := source.recv(65536):
            target.sendall(chunk)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


class BmcNetwork:
    """The namespace and its jump host.

    :ivar sshd: start it with :meth:`inside`.
    """

    def __init__(self, folder: Path) -> None:
        self._thread = ThreadPoolExecutor(1, initializer=_enter_new_network)
        self.sshd = self.inside(Sshd.make, folder)
        self.inside(self.sshd.start)
        self._door = socket.create_server(("127.0.0.1", 0))
        self._sockets: list[socket.socket] = []
        self._accepting = threading.Thread(target=self._accept)
        self._accepting.start()

    @property
    def entry(self) -> dict[str, Any]:
        """Describe the jump host for `jumps` in an inventory."""
        port = self._door.getsockname()[1]
        return {"address": "127.0.0.1", "port": port, "key": "jump", "host_key": self.sshd.host_key}

    @property
    def key(self) -> str:
        return (self.sshd.folder / "login").read_text()

    def inside(self, start: Callable[..., T], *arguments: Any, **named: Any) -> T:
        """Call a function whose sockets and processes are in the namespace."""
        return self._thread.submit(start, *arguments, **named).result()

    def restart(self, *options: str) -> None:
        """Restart sshd with these lines in its configuration."""
        self.sshd.stop()
        self.sshd.options = list(options)
        self.inside(self.sshd.start)

    def _accept(self) -> None:
        """Connect the jump host's one address outside to its sshd."""
        while True:
            try:
                near = self._door.accept()[0]
            except OSError:
                return
            try:
                far = self.inside(socket.create_connection, (self.sshd.address, self.sshd.port))
            except ConnectionRefusedError:
                near.close()
                continue
            self._sockets += [near, far]
            for source, target in ((near, far), (far, near)):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=_copy, args=(source, target), daemon=True).start()

    def close(self) -> None:
        self._door.shutdown(socket.SHUT_RDWR)
        self._accepting.join()
        self.sshd.stop()
        for each in (self._door, self.sshd.reserved, *self._sockets):
            each.close()
        self._thread.shutdown()
