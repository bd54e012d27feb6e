"""Wagtail and Miniflux as Docker stacks of a lab's cluster, built with BuildKit and served through HTTPS."""

import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import httpx

from lab.mirror import ensure_packages
from lab.spec import System
from metalswarm.wait import Run
from tests.acme import Page, Pebble, always_answering, trusting, visit
from tests.engine.project import Outcome
from tests.lab.applications.images import offer_base_images
from tests.lab.stack import LabStack

APPLICATIONS = {"cms": "wagtail", "news": "miniflux"}
_SECONDS = 1800
# A host without its own kernel has no IPVS, and therefore no virtual addresses.
_WITHOUT_IPVS = {"services": {"db": {"deploy": {"endpoint_mode": "dnsrr"}}}}


@dataclass
class Sites:
    """The Docker stacks `cms` and `news`, whose domains lead to n1."""

    stack: LabStack
    pebble: Pebble

    def prepare(self) -> None:
        """Make all hosts a cluster that can build the applications."""
        fleet, hosts = self.stack.fleet, [machine.name for machine in self.stack.lab.spec.machines]
        fleet["pools"] = {"core": fleet["pools"]["core"] | {"hosts": hosts}}
        fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}}
        self.prepare_builds()

    def prepare_builds(self) -> None:
        """Let the hosts find the base images. The workstation gets buildx, but no engine."""
        fleet, spec, directory = self.stack.fleet, self.stack.lab.spec, self.stack.project.folder / "buildx"
        # BuildKit uses a mirror without TLS only if it is named as insecure.
        mirror = {"registry-mirrors": [spec.mirror_url], "insecure-registries": [spec.mirror_url.split("/")[2]]}
        fleet["docker"].setdefault("daemon", {}).update(mirror)
        packages = ensure_packages(spec.cache, System.DEBIAN_13, Run(), more=("docker-buildx",), base=False)
        subprocess.run(["dpkg-deb", "--extract", next(packages.glob("docker-buildx_*.deb")), directory], check=True)
        self.stack.project.environment |= {
            "DOCKER_CONFIG": f"{directory}/usr/libexec/docker",
            "DOCKER_HOST": f"unix://{directory}/no-engine",
            "METALSWARM_SECRET_DB": "tests-only-database-password",
            "METALSWARM_SECRET_KEY": "tests-only-secret-key",
        }

    def add_https(self) -> None:
        self.stack.fleet["clusters"]["blue"]["https"] = {"email": "ops@cms.test", **self.pebble.settings}

    def up(self) -> Outcome:
        return self.stack.up(timeout=_SECONDS)

    def add(self, name: str, *, ipvs: bool = False) -> None:
        directory, application = self.stack.project.folder / name, APPLICATIONS[name]
        for source in (offer_base_images(self.stack.lab.spec, application), Path(__file__).parent / application):
            shutil.copytree(source, directory, dirs_exist_ok=True)
        files = [f"{name}/compose.yaml"]
        if not ipvs:
            (self.stack.project.folder / "without-ipvs.yaml").write_text(json.dumps(_WITHOUT_IPVS))
            files.append("without-ipvs.yaml")
        secrets = {"DB_PASSWORD": "db"} | ({"SECRET_KEY": "key"} if name == "cms" else {})
        self.stacks[name] = {"files": files, "compose": True, "build": True, "secrets": secrets}
        self.pebble.point(f"{name}.test", self.stack.address("n1"))

    @property
    def stacks(self) -> dict:
        return self.stack.fleet["clusters"]["blue"].setdefault("stacks", {})

    def edit(self, path: str, old: str, new: str) -> None:
        file = self.stack.project.folder / path
        assert file.read_text().count(old) == 1, f"{old} in {file.read_text()}"
        file.write_text(file.read_text().replace(old, new))

    @contextmanager
    def edited(self, path: str, old: str, new: str) -> Iterator[None]:
        """Edit a file, and take the edit back after the block."""
        file = self.stack.project.folder / path
        before = file.read_text()
        self.edit(path, old, new)
        try:
            yield
        finally:
            file.write_text(before)

    def visit(self, name: str, path: str = "/") -> Page:
        return visit(self.stack.address("n1"), f"{name}.test", self.pebble.root, path, timeout=60)

    @contextmanager
    def visited(self) -> Iterator[list[list[Page]]]:
        """Send short, long and streaming requests during the block, without retries. Yield each client's answers."""
        requests = [("news", "/healthcheck"), ("cms", "/version"), ("cms", "/slow"), ("cms", "/stream")]
        with ExitStack() as clients:
            yield [
                clients.enter_context(always_answering(partial(self.visit, name, path), pause=0.5))
                for name, path in requests
                if name in self.stacks
            ]

    def upload(self, parts: int) -> str:
        """Send Wagtail a file, one kilobyte each second. Return the size that it has stored."""

        def slowly() -> Iterator[bytes]:
            for _ in range(parts):
                yield bytes(1000)
                time.sleep(1)

        headers = {"Content-Length": str(1000 * parts)}
        return self.request("cms", "POST", "/upload", content=slowly(), headers=headers).text

    def request(self, name: str, method: str, path: str, **options: Any) -> httpx.Response:
        """Send a site a request that must succeed."""
        url, domain = f"https://{self.stack.address('n1')}{path}", f"{name}.test"
        with httpx.Client(verify=trusting(self.pebble.root), headers={"Host": domain}, trust_env=False) as client:
            answer = client.request(method, url, extensions={"sni_hostname": domain}, timeout=60, **options)
        return answer.raise_for_status()

    def update_state(self, service: str) -> str:
        return self.stack.docker(f"/services/{service}").get("UpdateStatus", {}).get("State", "")

    def tasks(self, service: str) -> dict[str, dict]:
        """Return the running tasks by id."""
        listed = self.stack.docker("/tasks", params={"filters": json.dumps({"service": [service]})})
        return {task["ID"]: task for task in listed if task["Status"]["State"] == "running"}

    def host_of(self, task: dict) -> str:
        (host,) = (name for name, node in self.stack.swarm_nodes().items() if node["id"] == task["NodeID"])
        return host

    def history(self, service: str) -> str:
        """Return the comments on the layers of a service's image, which name the builder."""
        task = next(iter(self.tasks(service).values()))
        image = task["Spec"]["ContainerSpec"]["Image"]
        return self.stack.ssh(self.host_of(task), f"docker history --format '{{{{.Comment}}}}' {image}")

    def status(self) -> subprocess.CompletedProcess[str]:
        return self.stack.metalswarm("status", "--stack", "dev", timeout=300)
