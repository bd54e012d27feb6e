"""Two hosts that are network namespaces, for tests of packet filters."""

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from metalswarm.settings.access import Access
from metalswarm.ssh.process import Completed

_LISTEN = """
import socket, sys
kind = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
opened = []
for port in sys.argv[1:]:
    number, protocol = port.split("/")
    opened.append(socket.socket(type=kind[protocol]))
    opened[-1].bind(("0.0.0.0", int(number)))
    if protocol == "tcp":
        opened[-1].listen()
print("ready", flush=True)
sys.stdin.read()
"""


class Host:
    """A network namespace that stands in for :class:`metalswarm.ssh.session.Ssh`.

    :ivar programs: folder with programs that replace those of the system.
    """

    def __init__(self, name: str, address: str) -> None:
        self.name = f"ms-{name}-{os.getpid()}"
        self.access = Access(name, address, 22, "root", "default", False)
        self.enter = ["ip", "netns", "exec", self.name]
        self.programs: Path | None = None

    def run(self, *argv: str) -> str:
        environment = {"PATH": f"{self.programs or '/usr/local/bin'}:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C"}
        done = subprocess.run([*self.enter, *argv], env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def script(self, text: str, *args: str, **_: object) -> Completed:
        return Completed(0, self.run("sh", "-euc", text, "sh", *args), "")

    @contextmanager
    def listening(self, ports: Sequence[str]) -> Iterator[None]:
        command = [*self.enter, sys.executable, "-c", _LISTEN, *ports]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            assert process.stdout is not None
            assert process.stdout.readline() == b"ready\n"
            yield
            process.communicate()


@contextmanager
def two_hosts() -> Iterator[tuple[Host, Host]]:
    """Connect two hosts by a cable."""
    left, right = Host("n1", "10.75.0.1"), Host("n2", "10.75.0.2")
    try:
        for host in (left, right):
            subprocess.run(["ip", "netns", "add", host.name], check=True)
        left.run("ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", right.name)
        for host in (left, right):
            host.run("ip", "address", "add", f"{host.access.address}/24", "dev", "eth0")
            host.run("ip", "link", "set", "eth0", "up")
            host.run("ip", "link", "set", "lo", "up")
        yield left, right
    finally:
        for host in (left, right):
            subprocess.run(["ip", "netns", "delete", host.name], check=False)
