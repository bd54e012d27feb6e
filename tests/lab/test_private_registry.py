"""A private registry with a login: only the settings know it, and every host gets the image."""

import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import bcrypt
import httpx
import pytest
import yaml

from lab.api import Lab
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, busybox_image
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/deployment/command.py",
    "metalswarm/deployment/images.py",
    "metalswarm/swarm/image_supply/prefetch.py",
)

PASSWORD = "tests-only-geheim"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=2) as lab:
        yield lab


@pytest.fixture(scope="module")
def registry(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Run Debian's registry at the lab's own address, and yield its address."""
    folder = tmp_path_factory.mktemp("registry")
    subprocess.run(["apt-get", "download", "docker-registry"], cwd=folder, check=True, capture_output=True)
    subprocess.run(["dpkg-deb", "-x", next(folder.glob("*.deb")), folder / "tree"], check=True)
    address = f"{lab.spec.mirror_address}:5000"
    (folder / "users").write_text(f"ops:{bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()}\n")
    settings: dict[str, Any] = {
        "version": 0.1,
        "storage": {"filesystem": {"rootdirectory": str(folder / "data")}},
        "http": {"addr": address},
        "auth": {"htpasswd": {"realm": "lab", "path": str(folder / "users")}},
    }
    (folder / "settings.yml").write_text(yaml.safe_dump(settings))
    program = [folder / "tree/usr/bin/docker-registry", "serve", folder / "settings.yml"]
    with (folder / "log").open("wb") as log, subprocess.Popen(program, stdout=log, stderr=log) as running:
        try:
            wait_for("the registry asks for a login", lambda: _status(address) == 401, seconds=30)
            yield address
        finally:
            running.terminate()


def _status(address: str) -> int:
    try:
        return httpx.get(f"http://{address}/v2/", trust_env=False).status_code
    except httpx.TransportError:
        return 0


def test_every_host_gets_an_image_that_needs_a_login(lab: Lab, registry: str, pulumi_bin: Path, tmp_path: Path) -> None:
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    cluster = stack.fleet["clusters"]["blue"]
    cluster |= {"managers": ["n1"], "manager": {"driver": "none"}, "backup": {"automatic": False, "volumes": "none"}}
    stack.fleet["pools"] = {"all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": ["n1", "n2"]}}
    stack.fleet["docker"]["daemon"] = {"insecure-registries": [registry]}
    stack.up().expect()

    image = f"{registry}/shop/web:1"
    stack.load_image("n1", busybox_image(tmp_path))
    stack.ssh("n1", f"docker tag metalswarm/probe:1 {image}")
    stack.ssh("n1", f"echo {PASSWORD} | docker login --username ops --password-stdin {registry}")
    stack.ssh(
        "n1", f"docker push --quiet {image}; docker logout {registry}; docker image rm {image} metalswarm/probe:1"
    )

    web = {"image": image, "command": "/bin/busybox sleep 1d", "stop_grace_period": "1s", "deploy": {"mode": "global"}}
    (stack.project.folder / "shop.yml").write_text(yaml.safe_dump({"services": {"web": web}}))
    cluster["stacks"] = {"shop": "shop.yml"}
    refused = stack.up().expect(ok=False)
    assert f"cannot get the image {image} of service shop_web" in refused.output

    stack.fleet["registries"] = {registry: "shop"}
    stack.project.environment["METALSWARM_REGISTRY_SHOP"] = f"ops:{PASSWORD}"
    stack.up().expect()
    for host in ("n1", "n2"):
        assert "/bin/busybox sleep" in stack.ssh(host, "docker ps --no-trunc")
        assert PASSWORD not in stack.ssh(host, "cat /root/.docker/config.json 2>/dev/null || true")
    assert stack.ssh("n1", "ls /dev/shm") == ""
    assert PASSWORD not in stack.project.state_text() + "".join(stack.said)
    assert set(stack.up().expect().changes) == {"same"}

    # A drain: the other host pulls with the login, before Swarm gives it the task.
    second = f"{registry}/shop/api:1"
    stack.ssh("n2", f"docker commit --pause=false $(docker ps --quiet) {second}")
    stack.ssh("n2", f"echo {PASSWORD} | docker login --username ops --password-stdin {registry}")
    stack.ssh("n2", f"docker push --quiet {second} && docker logout {registry}")
    create = "docker service create --quiet --name api --no-resolve-image --stop-grace-period 1s"
    stack.ssh("n1", f"{create} --constraint node.role==worker {second} /bin/busybox sleep 1d")
    stack.ssh("n1", "docker service update --detach --constraint-rm node.role==worker api")
    stack.fleet["pools"]["all"]["hosts"].remove("n2")
    stack.up().expect()
    # Swarm has no login for this service, and a copy would have no digest.
    assert "@sha256:" in stack.ssh("n1", f"docker image inspect --format '{{{{.RepoDigests}}}}' {second}")
    assert stack.ssh("n1", "docker ps --quiet --filter name=api")
    assert PASSWORD not in stack.project.state_text() + "".join(stack.said)
    stack.destroy().expect()
