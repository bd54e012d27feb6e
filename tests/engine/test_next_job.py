"""Jobs of a runner that deletes the checkout after each one, in a project that has Metalswarm as a package."""

import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.engine.project import Project
from tests.package import build, copy_sources

pytestmark = [pytest.mark.engine, pytest.mark.usefixtures("compose_bin")]  # `ci` would download it


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build("wheel", copy_sources(tmp_path_factory.mktemp("sources")))


@pytest.fixture
def team(tmp_path: Path, pulumi_bin: Path, wheel: Path) -> Project:
    """Give a repository with a new stack and the files of `metalswarm init --ci`."""
    team = Project(tmp_path / "team", pulumi_bin, name="team", stack="prod")
    team.state.mkdir(parents=True)
    (team.folder / "requirements.txt").write_text(f"metalswarm @ {wheel.as_uri()}\n")
    init = [sys.executable, "-m", "metalswarm.cli.main", "init", "n1=127.0.9.1,bmc=none", "--ci"]
    subprocess.run(init, cwd=team.folder, env=team.variables, check=True)
    team.run("stack", "init", "prod").expect()
    team.environment |= {
        "HOME": str(tmp_path),
        "METALSWARM_CACHE": "~/kept",
        "METALSWARM_STACKS": "prod",
        # The dependencies are those of this test. Python follows no .pth files there, so it does not find the checkout.
        "PIP_NO_DEPS": "1",
        "PIP_NO_INDEX": "1",
        "PYTHONPATH": sysconfig.get_path("purelib"),
    }
    for command in ("init", "add .", "-c user.name=CI -c user.email=ci@example.net commit --message=first"):
        subprocess.run(["git", *command.split()], cwd=team.folder, check=True, capture_output=True)
    return team


def start(team: Project, name: str) -> subprocess.Popen[str]:
    """Start a job in a new checkout."""
    folder = team.folder.with_name(name)
    subprocess.run(["git", "clone", "--quiet", team.folder, folder], check=True)
    return subprocess.Popen(
        ["tools/ci.sh", "preview"],
        cwd=folder,
        env=team.variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def expect_plan(job: subprocess.Popen[str]) -> None:
    output, _ = job.communicate(timeout=240)
    assert (job.returncode, "### Plan of `prod`" in output) == (0, True), output


def test_jobs_share_an_environment_that_is_made_once_and_whole(team: Project, wheel: Path, tmp_path: Path) -> None:
    for job in [start(team, "first"), start(team, "second")]:
        expect_plan(job)
    (environment,) = (tmp_path / "kept").glob("python-*")
    assert (tmp_path / "first" / ".venv").resolve() == (tmp_path / "second" / ".venv").resolve() == environment

    hidden = wheel.rename(wheel.with_suffix(".hidden"))
    try:
        expect_plan(start(team, "third"))
    finally:
        hidden.rename(wheel)

    # As after a job that was killed while it installed the packages.
    (environment / "complete").unlink()
    (environment / "bin" / "metalswarm").unlink()
    expect_plan(start(team, "fourth"))


def test_a_changed_file_that_the_requirements_include_makes_a_new_environment(team: Project, tmp_path: Path) -> None:
    base = (team.folder / "requirements.txt").rename(team.folder / "base.txt")
    (team.folder / "requirements.txt").write_text("--requirement base.txt\n")
    for number, line in enumerate(("", "# another line\n"), 1):
        base.write_text(base.read_text() + line)
        subprocess.run(["git", "add", "."], cwd=team.folder, check=True)
        commit = "-c user.name=CI -c user.email=ci@example.net commit --message=change"
        subprocess.run(["git", *commit.split()], cwd=team.folder, check=True, capture_output=True)
        expect_plan(start(team, f"job-{number}"))
        assert len([*(tmp_path / "kept").glob("python-*")]) == number
