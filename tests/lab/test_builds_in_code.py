"""An application that a Python program builds for hosts with two architectures.

Docker Engine on n2 runs with the kernel's 32-bit personality, so its node is an i686, which needs no emulation.
"""

import json
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, busybox_image
from tests.lab.test_builds import exit_code, in_terminal, local_docker
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/compose/builds", "metalswarm/deployment/builds")

PROGRAM = """
import metalswarm

metalswarm.Swarm("blue", hosts={hosts}, pools={pools}, **{cluster})
"""
DOCKERFILE = """
FROM scratch
ADD probe.tar /
ARG TARGETARCH
COPY $TARGETARCH.txt /www/architecture
CMD ["/bin/busybox", "httpd", "-f", "-p", "8000", "-h", "/www"]
"""
COMPOSE = """
services:
  web:
    build: .
    stop_grace_period: 1s
    ports: [{target: 8000, published: 8000, mode: host}]
    deploy: {mode: global, endpoint_mode: dnsrr}
  report:
    build: .
    command: /bin/busybox true
    deploy: {endpoint_mode: dnsrr, labels: {metalswarm.schedule: "17 3 29 2 *"}}
"""
PERSONALITY = r"""mkdir -p /etc/systemd/system/docker.service.d
printf '[Service]\nPersonality=x86\n' >/etc/systemd/system/docker.service.d/personality.conf"""


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path, compose_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2) as lab, tempfile.TemporaryDirectory() as directory:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        cluster = stack.fleet["clusters"]["blue"]
        cluster |= {
            "managers": ["n1"],
            "manager": {"driver": "none"},
            "backup": {"automatic": False, "volumes": "none"},
        }
        pools = {"all": {"generation": 1, "on_destroy": "off", "hosts": ["n1", "n2"]}}
        hosts = {
            name: {**host, "blank": True, "bmc": {**stack.inventory["defaults"]["bmc"], "address": host["bmc"]}}
            for name, host in stack.inventory["hosts"].items()
        }
        stack.fleet["pools"] = {"all": {"cluster": "blue", **pools["all"]}}
        stack.up().expect()
        stack.ssh("n2", f"{PERSONALITY}; systemctl daemon-reload; systemctl restart docker")
        node = "docker node inspect -f '{{.Description.Platform.Architecture}} {{.Status.State}}' n2"
        wait_for("n2 is an i686", lambda: stack.ssh("n1", node) == "i686 ready", seconds=120, interval=2)

        shop = stack.project.folder / "shop"
        shop.mkdir()
        (shop / "probe.tar").write_bytes(busybox_image(Path(directory)).read_bytes())
        texts = {"Dockerfile": DOCKERFILE, "compose.yaml": COMPOSE, "amd64.txt": "amd64", "386.txt": "386"}
        for name, text in texts.items():
            (shop / name).write_text(text)
        keys = {"files": "shop/compose.yaml", "compose": True, "build": True, "builder": "cluster"}
        stack.project.write(PROGRAM.format(hosts=hosts, pools=pools, cluster=cluster | {"stacks": {"shop": keys}}))
        for key in ("clusters", "inventory", "pools"):
            del stack.fleet[key]
        with local_docker(stack, Path(directory)):  # for buildx
            stack.up().expect()
            yield stack


def inspect(stack: LabStack, service: str) -> dict:
    return json.loads(stack.ssh("n1", f"docker service inspect shop_{service}"))[0]


def served(stack: LabStack, host: str, port: int) -> str:
    return stack.ssh(host, f"curl -sf -m 5 {stack.address(host)}:{port}/architecture", check=False)


@pytest.mark.parametrize(("host", "architecture"), [("n1", "amd64"), ("n2", "386")])
def test_each_host_runs_the_build_for_its_architecture(stack: LabStack, host: str, architecture: str) -> None:
    assert served(stack, host, 8000) == architecture
    image = inspect(stack, "web")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
    assert stack.ssh(host, "docker image inspect -f '{{.Architecture}}' " + image) == architecture


def test_a_rollback_does_not_repeat_the_run_of_a_scheduled_job(stack: LabStack) -> None:
    def replicas() -> list[int]:
        service = inspect(stack, "report")
        return [service[key]["Mode"]["Replicated"]["Replicas"] for key in ("Spec", "PreviousSpec")]

    stack.ssh("n1", "docker service scale --detach shop_report=1")
    wait_for("the run is cleared away", lambda: replicas() == [0, 0], seconds=120, interval=2)
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status.stdout + status.stderr
    stack.ssh("n1", "docker service rollback --detach shop_report")
    assert inspect(stack, "report")["Spec"]["Mode"] == {"Replicated": {"Replicas": 0}}


def test_run_publishes_a_port(stack: LabStack) -> None:
    with in_terminal(stack, "run -T -p 8080:8000 web") as running:
        running.expect(r"published on (\w+) as 8080/tcp")
        host = running.match[1].decode()
        wait_for("the container answers", lambda: bool(served(stack, host, 8080)), seconds=60, interval=1)
        running.kill(signal.SIGINT)
        assert exit_code(running) == 130
