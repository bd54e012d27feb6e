"""Provider of `pulumi_docker` that a cluster gives to programs, on the real engine and over TLS."""

import json
import os
import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from metalswarm.pki.authority import Authority, Usage
from metalswarm.settings.secrets.credentials import Credentials
from tests.engine.fakemetal.docker_plugin import write_launcher
from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Project
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine

# As in the manual, docs/operations/programs.md.
OWN = """
import pulumi
import pulumi_docker as docker


def own(built):
    swarm = built.swarms["blue"]
    docker.Service(
        "hello", name="hello", task_spec={"container_spec": {"image": "nginx"}},
        opts=pulumi.ResourceOptions(provider=swarm.docker),
    )


metalswarm.run(own)
"""
LAST_YEAR = """
import metalswarm.components.internal.docker_provider as late
from datetime import datetime as real


class datetime:
    @staticmethod
    def now(zone):
        moment = real.now(zone)
        return moment.replace(year=moment.year - 1, day=1)


late.datetime = datetime
"""


class Manager(ThreadingHTTPServer):
    """The Docker API of a manager, which accepts only clients of the cluster's authority."""

    def __init__(self, folder: Path, seed: bytes) -> None:
        self.asked: list[str] = []
        self.fleet: dict = {}
        super().__init__(("127.0.0.1", 0), _Answer)
        self._folder, self._seed = folder, seed
        self.use_authority(1)

    def get_request(self) -> tuple[ssl.SSLSocket, object]:
        connection, address = super().get_request()
        return self._tls.wrap_socket(connection, server_side=True), address

    def use_authority(self, number: int) -> None:
        folder = self._folder
        authority, key = Authority.of(self._seed, "blue", number), ec.generate_private_key(ec.SECP256R1())
        request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([])).sign(key, hashes.SHA256())
        certificate = authority.sign(
            request.public_bytes(serialization.Encoding.PEM).decode(),
            names=["n1"],
            addresses=["127.0.0.1"],
            usages={Usage.SERVER},
            days=1,
        )
        private = key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        (folder / "server.pem").write_text(certificate + private.decode())
        trusted = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cadata=authority.certificate)
        trusted.verify_mode = ssl.CERT_REQUIRED
        trusted.load_cert_chain(folder / "server.pem")
        self._tls = trusted


class _Answer(BaseHTTPRequestHandler):
    server: Manager

    def _serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.server.asked.append(f"{self.command} {self.path}")
        answer = json.dumps({"ID": json.loads(body)["Name"] if body else ""}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(answer)

    do_GET = do_HEAD = do_POST = do_DELETE = _serve

    def log_message(self, format: str, *args: object) -> None:
        """Write nothing."""


@pytest.fixture
def stack(tmp_path: Path, pulumi_bin: Path) -> Project:
    project = create_stack(tmp_path / "project", pulumi_bin)
    write_launcher(tmp_path / "plugin")
    project.environment |= {
        "PATH": os.pathsep.join([str(tmp_path / "plugin"), project.variables["PATH"]]),
        "PULUMI_RUN_PROGRAM": "true",
    }
    return project


@pytest.fixture
def manager(stack: Project, tmp_path: Path) -> Iterator[Manager]:
    """Run the manager, and let the stack's settings name its port."""
    served = Manager(tmp_path, Credentials.from_config({}, stack.variables).seed())
    write_inventory(stack.folder, n1={"blank": True, "address": "127.0.0.1"}, n2={"blank": True})
    fleet = document()
    fleet["clusters"]["blue"]["swarm"]["port"] = served.server_port
    fleet["pools"] = {"core": fleet["pools"]["core"]}
    stack.config({"metalswarm:fleet": json.dumps(fleet)})
    served.fleet = fleet
    threading.Thread(target=served.serve_forever, daemon=True).start()
    yield served
    served.shutdown()
    served.server_close()


def test_a_program_adds_a_service_with_the_clusters_own_provider(stack: Project, manager: Manager) -> None:
    program = (stack.folder / "__main__.py").read_text()
    assert "metalswarm.run()" in program
    more = program.replace("metalswarm.run()", OWN)
    stack.write(LAST_YEAR + more)

    stack.preview().expect()
    assert manager.asked == [], "there is no cluster yet"
    stack.up().expect()
    assert manager.asked == ["HEAD /_ping", "POST /services/create"]
    assert "PRIVATE KEY" not in stack.state_text()
    (stored,) = (one for one in stack.export()["resources"] if one["type"] == "pulumi:providers:docker")
    assert "BEGIN" not in json.dumps(stored), "certificate and authority are encrypted too"
    assert set(stack.preview().expect().changes) == {"same"}

    stack.write(more)
    renewed = stack.up().expect()
    assert [step for step in renewed.steps() if step[0] != "same"] == [("update", stored["urn"])]

    manager.fleet["clusters"]["blue"]["identity"] = {"ca": 2}
    stack.config({"metalswarm:fleet": json.dumps(manager.fleet)})
    assert set(stack.preview().expect().changes) == {"same", "update"}, "the manager still has the old CA"
    manager.use_authority(2)
    assert set(stack.up().expect().changes) == {"same", "update"}
    assert set(stack.preview().expect().changes) == {"same"}

    stack.write(program)
    manager.asked.clear()
    stack.up().expect()
    assert manager.asked[-1] == "DELETE /services/hello"
