"""`metalswarm ci` without a stack that could be updated: the merge before a preview, and the list of stacks."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from metalswarm.cli import ci as ci_command

pytestmark = pytest.mark.usefixtures("compose_bin")  # `ci` would download it

# Instead of the one that makes an environment.
_SCRIPT = """\
#!/bin/sh
echo "again with $(cat requirements.txt): $*"
"""


def git(folder: Path, *arguments: str) -> None:
    people = ("-c", "user.name=ada", "-c", "user.email=ada@example.net")
    subprocess.run(["git", *people, *arguments], cwd=folder, check=True, capture_output=True)


@pytest.fixture
def branch(tmp_path: Path) -> Path:
    """A branch from before the last change of `requirements.txt` on main."""
    (tmp_path / "Pulumi.yaml").write_text("name: metalswarm\n")
    script = tmp_path / "tools" / "ci.sh"
    script.parent.mkdir()
    script.write_text(_SCRIPT)
    script.chmod(0o755)
    (tmp_path / "requirements.txt").write_text("old")
    git(tmp_path, "init", "--initial-branch=main")
    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "--message=old")
    git(tmp_path, "branch", "edit")
    (tmp_path / "requirements.txt").write_text("new")
    git(tmp_path, "commit", "--all", "--message=new")
    git(tmp_path, "update-ref", "refs/remotes/origin/main", "main")
    git(tmp_path, "checkout", "edit")
    return tmp_path


def ci(folder: Path, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "GITHUB_API_URL": "", "GITHUB_BASE_REF": "main", **variables}
    command = [sys.executable, "-m", "metalswarm.cli.main", "ci", *arguments]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("different_owner", ["0", "1"])
def test_the_packages_are_those_of_the_merge(branch: Path, different_owner: str) -> None:
    """Also in most containers, where the checkout belongs to another user."""
    ended = ci(branch, "preview", "prod", GIT_TEST_ASSUME_DIFFERENT_OWNER=different_owner)
    assert (ended.returncode, ended.stdout) == (0, "again with new: preview prod\n"), ended.stderr


def test_a_conflict_is_told(branch: Path) -> None:
    (branch / "requirements.txt").write_text("mine")
    git(branch, "commit", "--all", "--message=mine")
    ended = ci(branch, "preview", "prod")
    assert (ended.returncode, "again" in ended.stdout) == (1, False)
    assert "main cannot be merged into the branch" in ended.stderr


def test_a_run_without_stacks_is_refused(branch: Path) -> None:
    ended = ci(branch, "deploy", METALSWARM_STACKS="[]")
    assert (ended.returncode, "METALSWARM_STACKS: is not set" in ended.stderr) == (2, True)


def test_each_stack_is_tried(branch: Path) -> None:
    pulumi = branch / "bin" / "pulumi"
    pulumi.parent.mkdir()
    pulumi.write_text("#!/bin/sh\n[ $1 = version ] && echo v3.259.0\n")
    pulumi.chmod(0o755)
    path = f"{pulumi.parent}:{os.environ['PATH']}"
    ended = ci(branch, "drift", METALSWARM_STACKS='["prod", "dev"]', PATH=path)
    assert ended.returncode == 2
    assert re.findall("Hosts of `(.+)`", ended.stdout) == ["prod", "dev"]


@pytest.mark.parametrize(("task", "done"), [("deploy", ["staging"]), ("drift", ["staging", "prod"])])
def test_a_failed_stack_holds_back_the_next_ones_on_request(branch: Path, monkeypatch, task, done) -> None:
    tried = []
    monkeypatch.chdir(branch)
    monkeypatch.setattr(ci_command, "install_pulumi", lambda: None)
    monkeypatch.setattr(ci_command, "provide_compose", lambda: tried.append("Compose"))
    monkeypatch.setattr(ci_command, "_trust_checkout", lambda: None)
    monkeypatch.setattr(ci_command._Steps, task, lambda self, stack: tried.append(stack) or 1)
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "")
    ended = CliRunner().invoke(ci_command.app, [task, "staging", "prod"], env={"METALSWARM_STOP_ON_FAILURE": "true"})
    assert (ended.exit_code, tried) == (1, ["Compose", *done])
    assert ("because staging has failed: prod" in ended.output) == (task == "deploy")
