"""Clients that stay connected between two uses: with a real sshd, and an HTTP server in place of the engine."""

import json
import socket
import socketserver
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from types import SimpleNamespace

import pytest

from metalswarm.docker import api as docker
from metalswarm.docker.api import DockerApi, EngineSilent
from metalswarm.ssh import idle_clients
from metalswarm.ssh.connection import TUNNEL_SESSIONS
from metalswarm.ssh.idle_clients import IdleClients
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.ssh.test_ssh_tunnels import DIAL
from tests.waiting import wait_for


@pytest.fixture
def _patient(monkeypatch):
    monkeypatch.setattr(idle_clients, "_IDLE_SECONDS", 600)


class Clients:
    """Numbers in place of clients."""

    def __init__(self):
        self.idle, self.made, self.closed = IdleClients(), 0, []

    def borrow(self, key="n1"):
        return self.idle.borrow(key, self._connect)

    def use(self, key="n1"):
        with self.borrow(key) as client:
            return client.number

    @contextmanager
    def _connect(self):
        self.made += 1
        number = self.made
        yield SimpleNamespace(number=number, answered=time.monotonic())
        self.closed.append(number)


@pytest.fixture
def clients():
    clients = Clients()
    yield clients
    clients.idle.close()
    assert sorted(clients.closed) == list(range(1, clients.made + 1))


@pytest.mark.usefixtures("_patient")
def test_a_client_has_one_user_at_a_time_and_serves_only_its_key(clients):
    assert [clients.use(), clients.use(), clients.use("n2")] == [1, 1, 2]
    with clients.borrow() as outer:
        assert (outer.number, clients.use()) == (1, 3)


@pytest.mark.usefixtures("_patient")
def test_a_client_that_has_failed_is_closed(clients):
    with pytest.raises(OSError, match="lost"), clients.borrow():
        raise OSError("lost")
    assert (clients.closed, clients.use()) == ([1], 2)


@pytest.mark.usefixtures("_patient")
def test_the_time_counts_from_the_last_answer(clients):
    with clients.borrow() as client:
        client.answered -= 601
    assert clients.use() == 2


def test_an_idle_client_is_closed_without_another_call(clients):
    for number in (1, 2):
        assert clients.use() == number
        wait_for("it is closed", lambda number=number: number in clients.closed)


@pytest.mark.usefixtures("_patient")
def test_a_client_that_returns_after_the_end_is_closed(clients):
    with clients.borrow():
        clients.idle.close()
    assert clients.closed == [1]


@pytest.mark.usefixtures("_patient")
def test_no_client_is_kept_while_another_may_wait_for_its_session(clients):
    with ExitStack() as stack:
        for _ in range(TUNNEL_SESSIONS + 2):
            stack.enter_context(clients.borrow())
    assert len(clients.closed) == 2


class Engine(BaseHTTPRequestHandler):
    """Answers with the number of the connection."""

    protocol_version = "HTTP/1.1"

    def setup(self):
        super().setup()
        self.server.connections.append(self.connection)

    def do_POST(self):
        self.do_GET()

    def do_GET(self):
        self.server.requests += 1
        if self.server.faults:
            self.close_connection = True
            if self.server.faults.pop() == "hang":
                self.rfile.read()
            return
        body = json.dumps({"Version": self.server.connections.index(self.connection)}).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


@contextmanager
def serving(server):
    server.daemon_threads, server.connections = True, []
    server.requests, server.faults = 0, []
    with server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def engine(monkeypatch):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        monkeypatch.setattr(docker, "_SOCKET", f"{folder}/s")
        with serving(socketserver.ThreadingUnixStreamServer(f"{folder}/s", Engine)) as server:
            yield server


@pytest.fixture
def pool(own, _patient, monkeypatch):
    # They would ask the systemd of this machine.
    monkeypatch.setattr(DockerApi, "_failure", lambda self: None)
    monkeypatch.setattr(DockerApi, "_state", lambda self: "")
    with SshPool(own.credentials()) as pool:
        yield pool


def ask(pool, own):
    with DockerApi(pool.connect(own.access(), deadline=Run().deadline(60))) as api:
        return int(api.version())


@pytest.mark.root
def test_handles_share_a_connection_until_the_host_is_forgotten(pool, own, engine):
    assert [ask(pool, own), ask(pool, own)] == [0, 0]
    pool.forget("h1")
    assert ask(pool, own) == 1


@pytest.mark.root
def test_an_engine_that_has_restarted_is_asked_on_a_new_connection(pool, own, engine):
    ask(pool, own)
    engine.connections[0].shutdown(socket.SHUT_RDWR)
    pool.connect(own.access(), deadline=Run().deadline(60)).run(["true"])  # in place of the restart's command
    assert ask(pool, own) == 1


@pytest.mark.root
def test_a_read_is_repeated_once_if_the_kept_connection_closes(pool, own, engine):
    ask(pool, own)
    engine.faults = ["close"]
    assert (ask(pool, own), ask(pool, own)) == (1, 2)
    engine.faults = ["close"] * 3
    with pytest.raises(EngineSilent):
        ask(pool, own)
    assert engine.faults == ["close"]


@pytest.mark.root
def test_a_write_is_never_repeated(pool, own, engine):
    ask(pool, own)
    engine.faults = ["close"]
    with pytest.raises(EngineSilent), DockerApi(pool.connect(own.access(), deadline=Run().deadline(60))) as api:
        api.swarm_leave(force=False)
    assert engine.requests == 2


@pytest.mark.root
def test_a_client_is_not_kept_after_a_timeout_that_its_user_has_handled(pool, own, engine):
    with DockerApi(pool.connect(own.access(), deadline=Run().deadline(60))) as api:
        api.version()
        engine.faults = ["hang"]
        with pytest.raises(EngineSilent, match="ReadTimeout"):
            api.request("GET", "/version", timeout=0.2)
        last = int(api.version())
    assert ask(pool, own) > last


@pytest.mark.root
def test_the_end_of_the_pool_removes_the_sockets(pool, own, engine, monkeypatch):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        monkeypatch.setattr(tempfile, "tempdir", folder)
        ask(pool, own)
        assert list(Path(folder).iterdir())
        pool.close()
        assert not list(Path(folder).iterdir())


@pytest.mark.root
def test_more_clients_than_sessions_are_all_served(pool, own, monkeypatch):
    """Without a socket that sshd can open, as with sudo, each client needs a session."""
    with (
        serving(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Engine)) as server,
        ThreadPoolExecutor(12) as threads,
    ):
        monkeypatch.setattr(docker, "_SOCKET", "/nonexistent/s")
        monkeypatch.setattr(docker, "_DIAL", (sys.executable, "-SEc", DIAL, str(server.server_address[1])))
        answers = list(threads.map(lambda _: ask(pool, own), range(36)))
    assert set(answers) == set(range(len(server.connections)))
