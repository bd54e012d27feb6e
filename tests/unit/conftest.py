import os
import socket
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run
from tests.unit.ssh.loopback_sshd import Sshd, need_sshd

_MADE_UP = ("10.0.0.", "10.9.0.", "192.0.2.", "198.51.100.")
_NETWORK = "/proc/thread-self/ns/net"


@pytest.fixture(scope="session", autouse=True)
def signatures_read_once() -> Iterator[None]:
    """Keep what Typer reads from a function. For each call, it evaluates the annotations of all commands again."""
    from typer import main

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(main, "get_params_from_function", cache(main.get_params_from_function))
        yield


@pytest.fixture(scope="session", autouse=True)
def no_connection_to_made_up_hosts() -> Iterator[None]:
    """Fail a test that dials a host of the example fleets, unless it has entered a network of its own."""
    connect, outside = socket.socket.connect, os.readlink(_NETWORK) if os.path.islink(_NETWORK) else None

    def checked(self: socket.socket, address) -> None:
        is_made_up = self.type == socket.SOCK_STREAM and str(address[0]).startswith(_MADE_UP)
        if is_made_up and (outside is None or os.readlink(_NETWORK) == outside):
            pytest.fail(f"a unit test connects to {address[0]}")
        connect(self, address)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket.socket, "connect", checked)
        yield


@pytest.fixture(scope="module")
def registered_once() -> Iterator[None]:
    """Register equal settings once in a module, whose resources must not depend on files or variables."""
    from tests.unit import previewing

    register, fleets, resources = previewing.register, [], []

    def remembered(fleet):
        if fleet not in fleets:
            resources.append(register(fleet))
            fleets.append(fleet)
        return resources[fleets.index(fleet)]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(previewing, "register", remembered)
        yield


@pytest.fixture(scope="module")
def sshd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sshd]:
    """A running server, shared by a module's tests; not to be stopped by them."""
    need_sshd()
    server = Sshd.make(tmp_path_factory.mktemp("sshd") / "a", kinds=("ed25519", "ecdsa"))
    server.start()
    yield server
    server.stop()


@pytest.fixture
def own(tmp_path: Path) -> Iterator[Sshd]:
    """A running server for one test, which may stop it and change its keys."""
    need_sshd()
    server = Sshd.make(tmp_path / "own")
    server.start()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def pool(sshd: Sshd) -> Iterator[SshPool]:
    with SshPool(sshd.credentials()) as pool:
        yield pool


@pytest.fixture
def ssh(sshd: Sshd, pool: SshPool) -> Ssh:
    return pool.connect(sshd.access(), deadline=Run().deadline(60))
