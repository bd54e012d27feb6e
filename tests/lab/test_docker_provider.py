"""Resources of `pulumi_docker` on a cluster's own provider, with the real plugin."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from tests.engine.project import CHECKOUT
from tests.lab.labs import small_lab
from tests.lab.stack import IMAGE, LabStack, busybox_image
from tools.docker import build_docker_plugin

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("components/internal/docker_provider.py", "metalswarm/docker/access.py")

OWN = f"""
import pulumi
import pulumi_docker as docker


def own(built):
    docker.Service(
        "hello",
        name="hello",
        task_spec={{"container_spec": {{"image": "{IMAGE}", "commands": ["/bin/busybox", "sleep", "1000"]}}}},
        opts=pulumi.ResourceOptions(provider=built.swarms["blue"].docker),
    )


metalswarm.run(own)
"""


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=1) as lab:
        yield lab


def test_a_program_adds_a_service_of_its_own(lab: Lab, pulumi_bin: Path, tmp_path: Path) -> None:
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    cluster = stack.fleet["clusters"]["blue"]
    cluster |= {"managers": ["n1"], "manager": {"driver": "none"}, "backup": {"automatic": False, "volumes": "none"}}
    stack.fleet["pools"] = {"all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": ["n1"]}}
    stack.up().expect()
    stack.load_image("n1", busybox_image(tmp_path))

    path = os.pathsep.join([str(build_docker_plugin().parent), stack.project.variables["PATH"]])
    stack.project.environment["PATH"] = path
    program = (CHECKOUT / "__main__.py").read_text()
    assert "metalswarm.run()" in program
    stack.project.write(program.replace("metalswarm.run()", OWN))
    stack.up().expect()
    assert [service["Spec"]["Name"] for service in stack.docker("/services")] == ["hello"]
    assert set(stack.up().expect().changes) == {"same"}
    assert "PRIVATE KEY" not in stack.project.state_text()

    (service,) = stack.docker("/services")
    cluster["identity"] = {"ca": 2}
    assert set(stack.preview().expect().changes) == {"same", "update"}
    stack.up().expect()
    assert [one["ID"] for one in stack.docker("/services")] == [service["ID"]]

    stack.project.write(program)
    stack.up().expect()
    assert stack.docker("/services") == []
    stack.destroy().expect()
