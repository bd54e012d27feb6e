"""An election while a task waits for its health check, on real Docker. A file on the host decides that check."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/swarm/health",)

FILE = """
services:
  web:
    image: busybox:1.37
    command: sleep 1d
    stop_grace_period: 1s
    volumes: ["/root:/host:ro"]
    healthcheck: {test: test ! -e /host/slow, interval: 1s, start_period: 1h}
    deploy:
      endpoint_mode: dnsrr
      restart_policy: {delay: 1s}
      placement: {constraints: [node.role == worker]}
"""
CONTAINER = "$(docker ps -qf name=_web)"


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        (stack.project.folder / "shop.yml").write_text(FILE)
        stack.fleet["clusters"]["blue"] |= {
            "managers": ["n1"],
            "manager": {"driver": "none"},
            "stacks": {"shop": "shop.yml"},
        }
        stack.fleet["pools"] = {"all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": ["n1", "n2"]}}
        stack.up().expect()
        yield stack


def is_in_dns(stack: LabStack) -> bool:
    return "web" in stack.ssh("n2", f"docker exec {CONTAINER} ping -c1 -W1 tasks.web | grep PING", check=False)


def elect_during_start(stack: LabStack, service: str) -> None:
    """Restart the only manager. Return when Swarm calls the service's task running."""
    starting = f"docker ps -qf health=starting -f name={service}"
    wait_for("a task starts", lambda: stack.ssh("n2", starting), seconds=180)
    stack.ssh("n1", "systemctl restart docker")
    state = f"docker service ps {service} -f desired-state=running --format '{{{{.CurrentState}}}}'"
    wait_for("Swarm calls it running", lambda: "Running" in stack.ssh("n1", state, check=False), seconds=120)
    assert stack.ssh("n2", starting)


def test_status_names_the_task_and_its_advice_restarts_it(stack: LabStack) -> None:
    assert is_in_dns(stack)
    stack.ssh("n2", f"touch /root/slow; docker kill {CONTAINER}")
    elect_during_start(stack, "shop_web")
    stack.ssh("n2", "rm /root/slow")
    wait_for("it is healthy", lambda: stack.ssh("n2", "docker ps -qf health=healthy"))
    assert not is_in_dns(stack)

    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 1
    assert "its task on n2 is missing from Swarm's DNS" in " ".join(status.stdout.split())
    stack.up("--refresh").expect()
    assert is_in_dns(stack)
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status.stdout


def test_a_release_ends_only_with_a_task_in_the_dns(stack: LabStack) -> None:
    stack.ssh("n2", "touch /root/slow")
    stack.fleet["clusters"]["blue"]["stacks"] = {"blog": "shop.yml"}
    with ThreadPoolExecutor(1) as background:
        update = background.submit(stack.up)
        try:
            elect_during_start(stack, "blog_web")  # the file also makes the old service start again
            falsely_running = stack.ssh("n2", "docker ps -qf name=blog_web")
        finally:
            stack.ssh("n2", "rm /root/slow")
        update.result().expect()
    assert is_in_dns(stack)
    assert stack.ssh("n2", f"echo {CONTAINER}") != falsely_running
