"""The real Traefik with the proxy's default options."""

import os
import time
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest

from metalswarm.features.https.program.plan import CHALLENGE, Records
from metalswarm.features.https.program.proxy import configuration, has_marker
from tests.unit.features.https.proxies import ADDRESSES, APP_PORT, Swarm, own_network, serving
from tests.waiting import wait_for
from tools.acme import traefik

pytestmark = [pytest.mark.root, pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")]
COVERS = ("metalswarm/compose/generated/proxy.py", "metalswarm/features/https/program/proxy.py")

LEGO_PORT = 8402


class Counter(BaseHTTPRequestHandler):
    def do_POST(self):
        size = len(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(f"port {self.server.server_port} got {size} bytes".encode())


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    traefik()  # downloads it while the network is in reach
    folder = tmp_path_factory.mktemp("proxy")
    (folder / "proxy").mkdir()
    records = Records({CHALLENGE: {"address": f"127.0.0.1:{LEGO_PORT}", "marker": "ready"}}, "")
    (folder / "proxy/certificates.yml").write_text(configuration(records))
    with own_network(), ExitStack() as running:
        for port in (APP_PORT, LEGO_PORT):
            running.enter_context(serving(ThreadingHTTPServer(("", port), Counter)))
        swarm = running.enter_context(serving(Swarm(folder)))
        swarm.deploy(web={"metalswarm.domain": f"shop.test:{APP_PORT}"})
        running.enter_context(swarm.proxy(ADDRESSES[0], folder))
        client = running.enter_context(httpx.Client(verify=False, trust_env=False, headers={"Host": "shop.test"}))
        wait_for("Traefik routes challenges", lambda: has_marker(ADDRESSES[0], "ready"))
        wait_for("Traefik routes the domain", lambda: client.post(f"https://{ADDRESSES[0]}/").is_success)
        yield client


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_challenge_reaches_lego_on_both_ports(client, scheme):
    answer = client.post(f"{scheme}://{ADDRESSES[0]}/.well-known/acme-challenge/token")
    assert answer.text == f"port {LEGO_PORT} got 0 bytes"


def test_an_upload_may_take_longer_than_a_minute(client):
    def slowly():
        for _ in range(65):
            yield b"x" * 1000
            time.sleep(1)

    answer = client.post(f"https://{ADDRESSES[0]}/", content=slowly(), headers={"Content-Length": "65000"})
    assert answer.text == f"port {APP_PORT} got 65000 bytes"
