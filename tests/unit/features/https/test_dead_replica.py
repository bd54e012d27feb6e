"""The real Traefik before two replicas, of which one has lost its power and is still listed by Swarm."""

import os
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest

from metalswarm.parallel import in_parallel
from tests.acme import listens
from tests.unit.features.https.proxies import ADDRESSES, APP_PORT, Swarm, own_network, serving
from tests.waiting import wait_for
from tools.acme import traefik

pytestmark = [pytest.mark.root, pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]
COVERS = ("metalswarm/compose/generated/proxy.py", "metalswarm/compose/services/routes.py")

# Milliseconds between requests. A retry meets the dead task again if an odd number of others has come meanwhile.
RHYTHMS = (200, 250, 325, 400, 485, 950)
SERVICES = ("shop", *(f"every{pause}" for pause in RHYTHMS))


class Application(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.server.bodies.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
        if self.path == "/crash":
            self.close_connection = True
            return
        if self.path == "/slow":
            self.server.may_answer.wait()
        self.send_response_only(500 if self.path == "/bug" else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()


class Site(ExitStack):
    def start(self, folder):
        self.enter_context(own_network())
        self.live = self.enter_context(serving(ThreadingHTTPServer(("127.0.0.1", APP_PORT), Application)))
        self.live.bodies, self.live.may_answer = [], threading.Event()
        # With its queue full, a listener drops all further packets.
        dead = self.enter_context(socket.create_server(("127.0.0.2", APP_PORT), backlog=0))
        self.enter_context(socket.create_connection(dead.getsockname()))
        assert not listens(*dead.getsockname())
        self.swarm = self.enter_context(serving(Swarm(folder)))
        self.swarm.deploy(**{name: {"metalswarm.domain": f"{name}.test:{APP_PORT}"} for name in SERVICES})
        self.enter_context(self.swarm.proxy(ADDRESSES[0], folder))
        self._client = self.enter_context(httpx.Client(verify=False, trust_env=False, timeout=60))
        wait_for("Traefik has the routes", lambda: self.post("/") == 200)
        return self

    def post(self, path, body="", service="shop"):
        headers = {"Host": f"{service}.test", "Connection": "close"}
        try:
            return self._client.post(f"https://{ADDRESSES[0]}{path}", content=body, headers=headers).status_code
        except httpx.TransportError as error:
            return repr(error)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    traefik()  # downloads it while the network is in reach
    with Site() as site:
        yield site.start(tmp_path_factory.mktemp("site"))


def test_steady_traffic_is_answered_and_arrives_once_while_swarm_has_no_leader(site, monkeypatch):
    def send_every(pause):
        with ThreadPoolExecutor(50) as clients:
            answers, began = {}, time.monotonic()
            for number in range(15_000 // pause):
                body = f"order {pause}-{number}"
                answers[body] = clients.submit(site.post, "/", body, f"every{pause}")
                time.sleep(max(0, began + len(answers) * pause / 1000 - time.monotonic()))
        return {(answer.result(), site.live.bodies.count(body)) for body, answer in answers.items()}

    monkeypatch.setattr(site.swarm, "has_leader", False)
    assert in_parallel(send_every, RHYTHMS) == {pause: {(200, 1)} for pause in RHYTHMS}


def test_slow_requests_finish_and_do_not_drive_others_to_the_dead_replica(site):
    with ThreadPoolExecutor(3) as clients:
        slow = [clients.submit(site.post, "/slow", "slow") for _ in range(3)]
        try:
            wait_for("the slow requests have arrived", lambda: site.live.bodies.count("slow") == 3)
            assert {site.post("/") for _ in range(10)} == {200}
        finally:
            site.live.may_answer.set()
    assert [request.result() for request in slow] == [200] * 3
    assert site.live.bodies.count("slow") == 3


@pytest.mark.parametrize(("path", "status"), [("/bug", 500), ("/crash", 502)])
def test_a_post_that_fails_is_not_repeated_and_leaves_the_replica_in_service(site, path, status):
    assert {site.post(path, path) for _ in range(5)} == {status}
    assert site.live.bodies.count(path) == 5
    assert site.post("/") == 200
