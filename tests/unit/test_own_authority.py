"""A team's own certificate authority, made with the defaults of `openssl`, is accepted for BMCs and forges."""

import socket
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from metalswarm.bmc.redfish.tls import Trust
from metalswarm.commands.review.pull_request import Repository


class Forge(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"[]")


@pytest.fixture
def server(tmp_path):
    """Serve HTTPS with a certificate from the authority `ca.pem`, which lacks the extension for key usage."""
    (tmp_path / "names").write_text("subjectAltName=IP:127.0.0.1")
    for command in (
        "req -x509 -newkey rsa:2048 -nodes -subj /CN=team -keyout ca.key -out ca.pem",
        "req -newkey rsa:2048 -nodes -subj /CN=server -keyout server.key -out server.csr",
        "x509 -req -in server.csr -CA ca.pem -CAkey ca.key -set_serial 1 -extfile names -out server.pem",
    ):
        subprocess.run(["openssl", *command.split()], cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.pem", tmp_path / "server.key")
    with HTTPServer(("127.0.0.1", 0), Forge) as http:
        http.socket = tls.wrap_socket(http.socket, server_side=True)
        threading.Thread(target=http.serve_forever, daemon=True).start()
        yield http.server_address
        http.shutdown()


def common_name(trust, address):
    with trust.context().wrap_socket(socket.create_connection(address, 30), server_hostname=address[0]) as connection:
        return connection.getpeercert()["subject"][0][0][1]


def test_a_bmc_is_trusted_only_with_its_authority(server, tmp_path):
    assert common_name(Trust(ca=tmp_path / "ca.pem"), server) == "server"
    with pytest.raises(ssl.SSLCertVerificationError):
        common_name(Trust(), server)


def test_a_forge_is_trusted_with_the_authority_of_the_runner(server, tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    assert not Repository(f"https://127.0.0.1:{server[1]}", "team/shop", "token").open_pull("repair")
