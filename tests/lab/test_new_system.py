"""A cluster on Debian 12 is reinstalled with Debian 13 and its newer engine, under a running service."""

import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import httpx
import pytest

from lab.api import Lab
from lab.spec import System
from tests.lab.labs import small_lab
from tests.lab.stack import IMAGE, LabStack, busybox_image, replicated_service

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/rollout", "metalswarm/docker", "providers/docker_engine.py")

MANAGERS, WORKERS = {"n1", "n2", "n3"}, {"n4", "n5"}


@dataclass(frozen=True)
class Sample:
    """State of the swarm at one moment.

    :ivar engines: first parts of the engine versions in the swarm.
    :ivar away: hosts that are not ready or take no tasks.
    :ivar running: number of running replicas.
    """

    engines: frozenset[str]
    away: frozenset[str]
    running: int


def sample(stack: LabStack, manager: str) -> Sample:
    nodes = [node for node in stack.docker("/nodes", host=manager) if node["Description"].get("Hostname")]
    tasks = stack.docker("/tasks", host=manager, params={"filters": '{"desired-state": ["running"]}'})
    # "unknown": a new leader has not heard of the node yet.
    serving = {
        node["Description"]["Hostname"]
        for node in nodes
        if node["Status"]["State"] in ("ready", "unknown") and node["Spec"]["Availability"] == "active"
    }
    return Sample(
        engines=frozenset(node["Description"]["Engine"]["EngineVersion"].partition(".")[0] for node in nodes),
        away=frozenset((MANAGERS | WORKERS) - serving),
        running=sum(task["Status"]["State"] == "running" for task in tasks),
    )


@contextmanager
def sampled(stack: LabStack) -> Iterator[list[Sample]]:
    """Ask the managers for the swarm's state several times a second, until the block ends."""
    samples: list[Sample] = []
    stop = threading.Event()

    def watch() -> None:
        while not stop.wait(0.2):
            for name in sorted(MANAGERS):
                try:
                    samples.append(sample(stack, name))
                    break
                except httpx.HTTPError:
                    continue  # it is being reinstalled

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield samples
    finally:
        stop.set()
        thread.join()


def push_image(stack: LabStack, folder: Path) -> None:
    """Bring the service's image to all hosts, and to those that join later."""
    stack.load_image("n4", busybox_image(folder))
    archive = folder / "saved.tar"
    with archive.open("wb") as out:
        subprocess.run([*stack._ssh_command("n4"), f"docker save {IMAGE}"], stdout=out, check=True)
    pushed = stack.metalswarm("image", "push", str(archive), "--stack", "dev")
    assert pushed.returncode == 0, pushed.stderr


def test_a_cluster_gets_another_debian_and_its_engine_host_by_host(pulumi_bin: Path, tmp_path: Path) -> None:
    with small_lab(hosts=5, system=System.DEBIAN_12) as lab:
        stack = LabStack(tmp_path / "project", pulumi_bin, lab)
        stack.fleet["ready"]["os"] = ["debian-12"]
        stack.fleet["docker"]["version"] = "20.10.*"
        del stack.fleet["pools"]["spare"]
        stack.up().expect()
        push_image(stack, tmp_path)

        Lab.from_spec(replace(lab.spec, system=System.DEBIAN_13)).up()
        stack.fleet["ready"]["os"] = ["debian-12", "debian-13"]
        stack.fleet["docker"]["version"] = "*"
        stack.fleet["clusters"]["blue"]["override"] = ["last"]
        for pool in stack.fleet["pools"].values():
            pool["generation"] = 2
        preview = stack.preview().expect()
        assert "n1, n2, n3, n4, n5: WILL BE REINSTALLED" in preview.output, preview.output
        with replicated_service(stack, replicas=2), sampled(stack) as samples:
            stack.up(timeout=1200).expect()

        version = "docker version --format '{{.Server.Version}}'"
        assert {stack.ssh(name, version)[:5] for name in MANAGERS | WORKERS} == {"26.1."}
        assert any(one.engines == {"20", "26"} for one in samples), "both engines were in one swarm"
        assert max(len(one.away & MANAGERS) for one in samples) == 1
        assert max(len(one.away & WORKERS) for one in samples) == 1
        assert min(one.running for one in samples) >= 1, [one.running for one in samples]
        assert set(stack.up().expect().changes) == {"same"}
