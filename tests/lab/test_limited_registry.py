"""A registry that answers 429: images come from the host that runs them, or nothing stops."""

import hashlib
import json
import threading
from collections.abc import Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import httpx
import pytest
import yaml

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/swarm/image_supply/prefetch.py", "metalswarm/docker/image_digest.py")

OTHER = {"n2": "n3", "n3": "n2"}


def digest_of(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


class Registry(ThreadingHTTPServer):
    """Serves images that differ from the mirror's busybox by a label and their date. The last one is the newest."""

    def __init__(self, address: str, mirror: str, images: Sequence[str] = ("db:1", "api:1")) -> None:
        super().__init__((address, 5000), Handler)
        self.limited, self.files = False, {"/v2/": b"{}"}
        with httpx.Client(base_url=f"{mirror}/v2/library/busybox", trust_env=False) as client:
            manifest = client.get("manifests/1.37").json()
            config = client.get(f"blobs/{manifest['config']['digest']}").json()
            layers = [client.get(f"blobs/{layer['digest']}").content for layer in manifest["layers"]]
        for day, image in enumerate(images, 1):
            name, tag = image.split(":")
            config["created"] = f"2026-01-{day:02}T00:00:00Z"
            config["config"]["Labels"] = {"name": name}
            own = json.dumps(config).encode()
            manifest["config"] |= {"digest": digest_of(own), "size": len(own)}
            listed = json.dumps(manifest).encode()
            self.files |= {f"/v2/{name}/blobs/{digest_of(blob)}": blob for blob in (own, *layers)}
            self.files |= {f"/v2/{name}/manifests/{key}": listed for key in (tag, digest_of(listed))}


class Handler(BaseHTTPRequestHandler):
    timeout = 5
    # containerd falls back to HTTP only if its TLS handshake gets a status line.
    default_request_version = "HTTP/1.0"

    def do_GET(self) -> None:
        files, kind = self.server.files, "json"
        status, body = (200, files[self.path]) if self.path in files else (404, b"{}")
        if self.server.limited and self.path != "/v2/":
            status, body = 429, b'{"errors":[{"code":"TOOMANYREQUESTS","message":"pull limit"}]}'
        elif "/manifests/" in self.path:
            kind = f"vnd.docker.distribution.manifest{'.list' * ('manifests' in json.loads(body))}.v2+json"
        self.send_response(status)
        self.send_header("Content-Type", f"application/{kind}")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Docker-Content-Digest", digest_of(body))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    def do_HEAD(self) -> None:
        self.do_GET()


def write_shop(stack: LabStack, db_host: str) -> None:
    services = {
        name: {
            "image": f"{stack.lab.spec.mirror_address}:5000/{name}:1",
            "command": "sh -c 'date >>/data/starts; exec sleep 86400'" if name == "db" else "sleep 86400",
            "volumes": ["data:/data"] if name == "db" else [],
            "stop_grace_period": "1s",
            "deploy": {"endpoint_mode": "dnsrr", "placement": {"constraints": [where]}},
        }
        for name, where in (("db", f"node.labels.metalswarm.host == {db_host}"), ("api", "node.role == worker"))
    }
    (stack.project.folder / "shop.yml").write_text(yaml.safe_dump({"services": services, "volumes": {"data": {}}}))


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab() as lab, Registry(str(lab.spec.mirror_address), lab.spec.mirror_url) as registry:
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        try:
            stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
            cluster, pool = stack.fleet["clusters"]["blue"], {"cluster": "blue", "generation": 1}
            cluster |= {
                "managers": ["n1"],
                "manager": {"driver": "none"},
                "backup": {"automatic": False, "volumes": "none"},
            }
            cluster["stacks"] = {"shop": "shop.yml"}
            stack.fleet["pools"] = {name: {**pool, "hosts": [name]} for name in ("n1", *OTHER)}
            stack.fleet["docker"]["daemon"] = {"insecure-registries": [f"{lab.spec.mirror_address}:5000"]}
            write_shop(stack, "n2")
            stack.up().expect()
            image = "{{.Spec.TaskTemplate.ContainerSpec.Image}}"
            assert stack.ssh("n1", f"docker service inspect -f '{image}' shop_db shop_api").count("@sha256:") == 2
            registry.limited = True
            yield stack
        finally:
            registry.shutdown()


def containers(stack: LabStack, name: str) -> dict[str, str]:
    """Return the IDs of the running containers by host."""
    return {host: ids for host in OTHER if (ids := stack.ssh(host, f"docker ps --quiet --filter name={name}"))}


def check_nothing_stops_without_a_peer(stack: LabStack, source: str, what: str) -> None:
    before = containers(stack, "shop_")
    stack.ssh(source, "chmod a-x /usr/bin/ctr")  # it cannot give the manifest then
    try:
        output = stack.up().expect(ok=False).output
    finally:
        stack.ssh(source, "chmod a+x /usr/bin/ctr")
    assert f"{what}: {OTHER[source]} cannot get the image" in output
    assert "next: wait until the rate limit of the registry" in output
    assert "correct `image`" not in output
    assert containers(stack, "shop_") == before
    assert stack.ssh("n1", "docker node ls --format '{{.Availability}}'").split() == ["Active"] * 3


def test_a_database_moves_only_with_its_image(stack: LabStack) -> None:
    write_shop(stack, "n3")
    check_nothing_stops_without_a_peer(stack, "n2", "volumes not moved")
    stack.up().expect()
    assert [*containers(stack, "shop_db")] == ["n3"]


def test_an_upgrade_drains_a_host_only_when_another_one_has_the_image(stack: LabStack) -> None:
    (source,) = containers(stack, "shop_api")
    stack.fleet["pools"][source]["upgrade"] = "patch-1"
    check_nothing_stops_without_a_peer(stack, source, "not drained")
    stack.up().expect()
    assert [*containers(stack, "shop_api")] == [OTHER[source]]


def test_a_database_keeps_running_if_its_new_image_cannot_be_pulled(stack: LabStack) -> None:
    before, file = containers(stack, "shop_"), stack.project.folder / "shop.yml"
    file.write_text(file.read_text().replace("/db:1", "/db:2"))
    output = stack.up().expect(ok=False).output
    assert "nothing was deployed to stack shop: n3 cannot get the image" in output
    assert "next: wait until the rate limit of the registry" in output
    assert containers(stack, "shop_") == before
