"""Start-up files of the login shell that print, end the shell or wait for input."""

import os
import socket
from collections.abc import Callable, Iterator

import pytest

from metalswarm.errors import HostError, HostFault
from metalswarm.host.marker import Marker, MarkerState, read_marker, write_marker
from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run
from tests.unit.ssh.loopback_sshd import Sshd

pytestmark = pytest.mark.root

Greeting = Callable[[str], Ssh]


@pytest.fixture
def greeted(own: Sshd) -> Iterator[Greeting]:
    """Connect to a server whose login shell reads this `.bashrc`."""
    with SshPool(own.credentials()) as pool:

        def connect(bashrc: str) -> Ssh:
            (own.folder / ".bashrc").write_text(bashrc)
            return pool.connect(own.access(), deadline=Run().deadline(60))

        yield connect


@pytest.mark.parametrize(
    "bashrc",
    ["echo Welcome\n", "printf 'no end of line'\necho 'stdin is not a terminal' >&2\n", "head -c 300000 /dev/urandom\n",
     "set -x\n", "set -v\n"],
)  # fmt: skip
def test_what_start_up_files_print_is_no_output_of_a_command(greeted: Greeting, bashrc: str) -> None:
    ssh = greeted(bashrc)
    binary = os.urandom(100_000)
    done = ssh.run(["sh", "-c", "cat; echo error >&2; exit 3"], stdin=binary, check=False)
    assert (done.rc, done.raw, done.stderr) == (3, binary, "error\n")
    assert ssh.script('read -r line; echo "$line $1"', "two", stdin="one\n").stdout == "one two\n"


def test_files_are_transferred_whole(greeted: Greeting, tmp_path: object, monkeypatch: pytest.MonkeyPatch) -> None:
    ssh = greeted("echo Welcome\n")
    monkeypatch.setattr("metalswarm.host.marker.MARKER_PATH", f"{tmp_path}/marker.json")
    marker = Marker("shop/prod", "h1", 1, "1-a", MarkerState.CLAIMED, False, "f00")
    assert write_marker(ssh, marker)
    assert read_marker(ssh) == marker
    assert not write_marker(ssh, marker), "the host has it already"


def test_a_tunnel_to_a_command_carries_its_output_only(greeted: Greeting) -> None:
    ssh = greeted("echo Welcome\n")
    with ssh.tunnel_command(["cat"]) as path, socket.socket(socket.AF_UNIX) as near:
        near.settimeout(10)
        near.connect(str(path))
        near.sendall(b"ping")
        assert near.recv(100) == b"ping"


def test_input_of_a_command_is_not_read_by_start_up_files(greeted: Greeting) -> None:
    ssh = greeted("read -r -t 0.2 line\n")
    assert ssh.run(["cat"], stdin="one\ntwo\n").stdout == "one\ntwo\n"


@pytest.mark.parametrize(
    ("bashrc", "seen"),
    [("echo Use the console; exit 1\n", "status 1; Use the console"), ("exec true\n", "status 0; no output"),
     ("echo Use; echo the console >&2; exit 1\n", "status 1; Use; the console"),
     ("yes >&2\n", "print without end"),
     ("read -r answer\n", "within 2 s"), ("yes\n", "print without end")],
)  # fmt: skip
def test_a_start_up_file_that_keeps_commands_from_running_is_named(greeted: Greeting, bashrc: str, seen: str) -> None:
    ssh = greeted(bashrc)
    with pytest.raises(HostError) as caught:
        # A missing file also ends with a status, so the status alone proves nothing.
        ssh.run(["test", "-e", "/"], timeout=2, check=False)
    assert caught.value.fault is HostFault.NOT_READY
    assert seen in str(caught.value)
    assert "~root/.bashrc" in caught.value.next_step
