"""Copies of the example projects, outside the checkout."""

import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from tests.engine.project import CHECKOUT, Project
from tests.engine.test_docker_provider import Manager
from tests.engine.test_docker_provider import manager as manager  # the fixture
from tests.engine.test_docker_provider import stack as stack  # the fixture
from tests.unit.docs.markdown import Document

pytestmark = pytest.mark.engine


def copy_of(example: str, folder: Path) -> Path:
    """Copy an example, and give it the Python environment of the tests."""
    shutil.copytree(CHECKOUT / "examples" / example, folder / example)
    (folder / example / ".venv").symlink_to(sys.prefix)
    return folder / example


def python(project: Project, *arguments: str) -> str:
    done = subprocess.run(
        [sys.executable, *arguments], cwd=project.folder, env=project.variables, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize(
    ("example", "lines"),
    [
        ("in-code", ["web: n1 joins as manager", "web: n2 joins as worker", "data: n3 joins as manager"]),
        ("components", ["blue: n1, n2, n3 join as manager", "ManagerNode n5", "DockerEngine builder"]),
    ],
)
def test_a_copy_with_servers_has_a_preview_after_init(tmp_path: Path, pulumi_bin: Path, example, lines) -> None:
    project = Project(copy_of(example, tmp_path), pulumi_bin, example, stack="prod")
    project.state.mkdir()
    python(project, "-m", "metalswarm.cli.main", "init")
    project.run("stack", "init", "prod").expect()
    project.run("config", "set", "--secret", "key", "licence-4711").expect()
    shown = project.preview().expect().output
    assert [line for line in lines if line not in shown] == [], shown


def test_the_program_of_the_readme_needs_no_setting(tmp_path: Path, pulumi_bin: Path) -> None:
    blocks = Document(CHECKOUT / "README.md", (CHECKOUT / "README.md").read_text(encoding="utf-8")).blocks
    (program,) = [block.text for block in blocks if block.language == "python"]
    project = Project(tmp_path, pulumi_bin).create(program)
    assert "blue: n4, n5 join as worker" in project.preview().expect().output


def test_the_unit_test_of_a_copy_passes(tmp_path: Path, pulumi_bin: Path) -> None:
    assert "1 passed" in python(Project(copy_of("components", tmp_path), pulumi_bin), "-m", "pytest")


def test_the_unit_test_still_passes_with_stacks(tmp_path: Path, pulumi_bin: Path) -> None:
    folder = copy_of("components", tmp_path)
    (folder / "shop.yml").write_text("services: {web: {image: nginx}}")
    before, after = (folder / "__main__.py").read_text().split("consul=consul")
    (folder / "__main__.py").write_text(before + 'consul=consul, stacks={"shop": "shop.yml"}' + after)
    assert "1 passed" in python(Project(folder, pulumi_bin), "-m", "pytest")


def test_mypy_rejects_a_misspelt_component(tmp_path: Path) -> None:
    (tmp_path / "program.py").write_text("import metalswarm\nmetalswarm.DockerHost\nmetalswarm.DockerHots\n")
    files = ["program.py", CHECKOUT / "metalswarm" / "__init__.py"]
    command = [sys.executable, "-m", "mypy", "--follow-imports=skip", *files]
    said = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True).stdout
    assert 'program.py:3: error: Module has no attribute "DockerHots"' in said
    assert "program.py:2" not in said


def test_a_copy_adds_a_service_to_the_swarm_of_another_stack(stack: Project, manager: Manager, tmp_path: Path) -> None:
    stack.up().expect()
    backend = {"PULUMI_BACKEND_URL": stack.variables["PULUMI_BACKEND_URL"]}
    team = replace(stack, folder=copy_of("services", tmp_path), environment=stack.environment | backend, stack="shop")
    python(stack, "-m", "metalswarm.cli.main", "context", "blue", "--stack", "dev", "--certs", f"{team.folder}/certs")
    team.run("stack", "init", "shop").expect()
    settings = ("servers=organization/metalswarm/dev", "cluster=blue", "image=nginx:1.27")
    team.run("config", "set-all", *(f"--plaintext={one}" for one in settings)).expect()
    team.up().expect()
    assert manager.asked[-1] == "POST /services/create"
