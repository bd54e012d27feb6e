"""Projects outside the checkout, which have Metalswarm as a package."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.engine.project import Project
from tests.engine.test_released import RELEASES, assert_upgrade, copy_settings, secrets_of
from tests.package import build, copy_sources, install, make_environment

pytestmark = pytest.mark.engine

OLDER, NEWER = "1001.0", "1002.0"


@pytest.fixture(scope="module")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> list[Path]:
    """Give the packages of two versions."""
    sources = copy_sources(tmp_path_factory.mktemp("sources"))
    return [build("wheel", sources, version=version) for version in (OLDER, NEWER)]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory, wheels: list[Path]) -> Path:
    """Give the path of each test's project. Beside it are copies of its environment, before and after an upgrade.

    An installation compiles every module, and an environment works only at the path where it was made.
    """
    folder = tmp_path_factory.mktemp("installed") / "metalswarm"
    make_environment(folder / ".venv", wheels[0])
    shutil.copytree(folder / ".venv", folder.with_name(OLDER), symlinks=True)
    install(wheels[1], folder / ".venv")
    (folder / ".venv").rename(folder.with_name(NEWER))
    return folder


def use_version(folder: Path, version: str) -> None:
    if (folder / ".venv").exists():
        shutil.rmtree(folder / ".venv")
    shutil.copytree(folder.with_name(version), folder / ".venv", symlinks=True, copy_function=os.link)


@pytest.fixture
def team(folder: Path, pulumi_bin: Path) -> Project:
    """Give an empty folder whose environment has the older package."""
    team = Project(folder, pulumi_bin, name="metalswarm")
    shutil.rmtree(folder)
    use_version(folder, OLDER)
    team.environment |= {"PYTHONPATH": "", "PULUMI_CONTINUE_ON_ERROR": "true", "PULUMI_RUN_PROGRAM": "true"}
    return team


def metalswarm(team: Project, *arguments: str) -> str:
    command = [team.folder / ".venv" / "bin" / "metalswarm", *arguments]
    done = subprocess.run(command, cwd=team.folder, env=team.variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_an_empty_folder_and_the_package_are_enough_for_a_preview(team: Project, wheels: list[Path]) -> None:
    assert "lab" not in metalswarm(team, "--help").split()
    hosts = [f"n{number}=127.0.9.{number},bmc=none" for number in (1, 2, 3)]
    metalswarm(team, "init", *hosts, "--cluster=blue")
    assert (team.folder / "requirements.txt").read_text() == f"metalswarm @ {wheels[0].as_uri()}\n"
    schema = (team.folder / "Pulumi.prod.yaml").read_text().splitlines()[0].partition("$schema=")[2]
    assert (team.folder / schema).is_file()
    team.state.mkdir()
    team.stack = "prod"
    team.run("stack", "init", "prod").expect()
    shown = team.preview().expect()
    assert shown.diagnostics("warning") == []
    assert "blue: n1, n2, n3 join as manager" in shown.output


def test_pulumi_install_makes_the_environment_of_a_clone(team: Project) -> None:
    metalswarm(team, "init", "n1=127.0.9.1,bmc=none")
    shutil.rmtree(team.folder / ".venv")
    team.environment["PIP_NO_DEPS"] = "1"
    requirements = team.folder / "requirements.txt"
    wanted = requirements.read_text()
    requirements.write_text("metalswarm @ file:///nowhere/metalswarm-1001.0-py3-none-any.whl\n")
    assert "/nowhere/" in team.run("install", "--no-plugins").expect(ok=False).output
    requirements.write_text(wanted)
    team.run("install", "--no-plugins").expect()
    assert (team.folder / ".venv" / "bin" / "metalswarm").exists()


@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)
def test_the_move_from_a_checkout_and_an_upgrade_change_nothing_else(team: Project, release: Path) -> None:
    team.environment |= secrets_of(release)
    metalswarm(team, "init", "n1=127.0.9.1,bmc=none")
    copy_settings(release, team.folder)
    team.state.mkdir()
    team.run("stack", "init", "dev").expect()
    team.run("stack", "import", "--stack", "dev", "--file", str(release / "dev.json")).expect()
    for version in (OLDER, NEWER):
        use_version(team.folder, version)
        assert metalswarm(team, "--version") == f"metalswarm {version}\n"
        assert_upgrade(team.preview().expect(), release.name)


def test_errors_name_only_commands_that_a_team_has(team: Project) -> None:
    command = [team.folder / ".venv" / "bin" / "metalswarm", "status"]

    def told() -> str:
        done = subprocess.run(
            command, cwd=team.folder, env={"PATH": "/usr/bin:/bin"}, capture_output=True, text=True, check=False
        )
        assert done.returncode == 2, done.stderr
        return done.stderr.partition("next: ")[2]

    assert told().startswith("change into the directory of your project. `metalswarm init --help`")
    metalswarm(team, "init", "n1=127.0.9.1,bmc=none")
    assert told().startswith("install Pulumi, as https://www.pulumi.com/docs/install/")
