"""Services of release 4067d1b, which were resources of `pulumi_docker`, become a Docker stack.

No test here has the plugin of `pulumi_docker`, and nothing is contacted.
"""

import shutil
import sys
from pathlib import Path

import pytest
import yaml

from tests.engine.project import CHECKOUT, Project
from tests.engine.test_released import assert_announced, secrets_of

RELEASE = CHECKOUT / "tests" / "released" / "4067d1b"
LAUNCHER = f"""#!/bin/sh
exec {sys.executable} -u "$(dirname "$0")/start.py" "$@"
"""
# The state names hosts of the demo, which may run on this machine.
START = """
import runpy

import tests.engine.fakemetal.wiring
from metalswarm.docker import engine
from metalswarm.docker.spec import EngineResult
from metalswarm.host.spec import ReadyResult
from metalswarm.machine import lifecycle
from metalswarm.providers.resource import HostResource
from pulumi.dynamic import ReadResult

HostResource._read = lambda self, id_, props: ReadResult(id_, dict(props))
HostResource._take_down = lambda self, seen: None
lifecycle.make_ready = lambda ctx, access, spec, **_: ReadyResult(
    access.host_key, spec.host, "debian-12", "debian", "6.1", "x86_64", 2, 1024, None, None, 1, spec.incarnation
)
engine.ensure_engine = lambda ctx, spec, **_: EngineResult("20.10.24", "", "c", "2100-01-01T00:00:00+00:00", "", "")
runpy.run_module("metalswarm.providers.server", run_name="__main__", alter_sys=True)
"""

pytestmark = pytest.mark.engine


@pytest.fixture
def stack(imported: Project, tmp_path: Path) -> Project:
    return imported.copy(tmp_path / "project")


@pytest.fixture(scope="module")
def imported(tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path) -> Project:
    """Give the stack as the release left it, with a server whose hosts are all imitated."""
    project = Project(tmp_path_factory.mktemp("imported") / "project", pulumi_bin, "metalswarm")
    project.environment |= {
        "FAKE_METAL": str(project.folder),
        "METALSWARM_SECRET_DB_PASSWORD": "hunter2",
        **secrets_of(RELEASE),
        "PULUMI_CONTINUE_ON_ERROR": "true",
        "PULUMI_RUN_PROGRAM": "true",
    }
    project.create((CHECKOUT / "__main__.py").read_text())
    launcher = project.folder / "server" / "pulumi-resource-pulumi-python"
    launcher.parent.mkdir()
    launcher.write_text(LAUNCHER)
    (launcher.parent / "start.py").write_text(START)
    launcher.chmod(0o755)
    described = yaml.safe_load((project.folder / "Pulumi.yaml").read_text())
    described["plugins"]["providers"][0]["path"] = str(launcher.parent)
    (project.folder / "Pulumi.yaml").write_text(yaml.safe_dump(described))
    # The upgrade step for replicas that have a volume on each host.
    apart = '{replicas: 2, labels: {metalswarm.stays-with: ""}}'
    settings = (RELEASE / "Pulumi.services.yaml").read_text().replace("{replicas: 2}", apart)
    (project.folder / "Pulumi.dev.yaml").write_text(settings)
    (project.folder / "inventory").mkdir()
    shutil.copy(RELEASE / "lab.yaml", project.folder / "inventory")
    project.run("stack", "import", "--stack", "dev", "--file", str(RELEASE / "services.json")).expect()
    return project


def records(stack: Project) -> set[str]:
    """Return the types of the resources that stand for services and their data."""
    return {one["type"].split(":")[-1] for one in stack.export()["resources"] if "Workloads$" in one["urn"]}


def deployments(stack: Project) -> list[str]:
    return [line for line in (stack.folder / "steps").read_text().splitlines() if "stacks are" in line]


def test_services_become_a_stack_and_their_data_stays(stack: Project) -> None:
    assert_announced(stack.preview().expect(), "4067d1b-services")
    stack.up().expect()
    assert deployments(stack) == ["blue stacks are deployed: workloads"]
    assert records(stack) == {"DockerStacks", "docker"}
    assert set(stack.preview().expect().changes) == {"same"}


def test_after_an_interrupted_first_update_the_settings_may_change(stack: Project) -> None:
    stack.environment |= {"KILL": "interrupted engine", "KILL_AT": "blue stacks are deployed: workloads"}
    stack.up().expect(ok=False)
    assert records(stack) >= {"Network", "Secret", "Service", "ServiceConfig"}
    settings = stack.folder / "Pulumi.dev.yaml"
    found = yaml.safe_load(settings.read_text())
    del found["config"]["metalswarm:fleet"]["clusters"]["blue"]["workloads"]
    settings.write_text(yaml.safe_dump(found))
    stack.up().expect()
    assert deployments(stack)[-1] == "blue stacks are removed"
    assert records(stack) == set()


@pytest.mark.parametrize("first", ["refresh", "up --refresh"])
def test_a_refresh_may_come_first(stack: Project, first: str) -> None:
    (stack.refresh() if first == "refresh" else stack.up("--refresh")).expect()
    stack.up().expect()
    assert deployments(stack) == ["blue stacks are deployed: workloads"]
    assert set(stack.preview().expect().changes) == {"same"}


def test_a_destroy_may_come_first(stack: Project) -> None:
    stack.destroy().expect()
    assert stack.export().get("resources", []) == []
