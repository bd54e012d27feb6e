"""The certificate on a port, read with the real openssl."""

import socket
import ssl
import subprocess
import threading
from contextlib import suppress

import pytest

from metalswarm.pki.certificates import end_of_certificate
from metalswarm.pki.served import served_end
from tests.unit.host.replay import Replay


@pytest.mark.parametrize("clients", [ssl.CERT_NONE, ssl.CERT_REQUIRED])
def test_the_end_is_read_also_from_a_server_that_refuses_the_client(tmp_path, clients):
    request = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=n1 -keyout key.pem -out cert.pem"
    subprocess.run(request.split(), cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "cert.pem", tmp_path / "key.pem")
    tls.verify_mode = clients

    def greet():
        with suppress(OSError):
            tls.wrap_socket(server.accept()[0], server_side=True).close()

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=greet, daemon=True).start()
        end = served_end(Replay(tmp_path).ssh, server.getsockname()[1])
    assert end is not None
    assert end == end_of_certificate((tmp_path / "cert.pem").read_bytes())


def test_a_closed_port_has_no_certificate(tmp_path):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert served_end(Replay(tmp_path).ssh, closed.getsockname()[1]) is None
