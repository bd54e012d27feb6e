"""A damaged Pulumi.yaml: every command that reads the stack names the file and its cure."""

import subprocess
from pathlib import Path

import pytest

from metalswarm.errors import SettingsError
from metalswarm.project.pulumi_cli import ask_pulumi, project_name
from metalswarm.project.stack import open_last_update


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "Pulumi.yaml"
    file.write_text("name: shop\nruntime: python\n")
    return file


def damage(file: Path, text: str | None) -> None:
    """Write a text, or replace the file by a folder."""
    if text is None:
        file.unlink()
        file.mkdir()
    else:
        file.write_text(text)


@pytest.mark.parametrize(
    ("text", "seen"),
    [
        ("name: [", "line 1: is not YAML"),
        ("", "has no name"),
        ("name: {a: b}", "has no name"),
        ("- name", "does not hold a map"),
        (None, "cannot be read (Is a directory)"),
    ],
)
def test_a_damaged_project_file_is_restored_as_the_error_says(file: Path, text: str | None, seen: str) -> None:
    author = ("-c", "user.name=a", "-c", "user.email=a@localhost")
    for command in (("init", "-q"), ("add", file.name), (*author, "commit", "-qm", "Begin")):
        subprocess.run(["git", *command], cwd=file.parent, check=True)
    damage(file, text)
    with pytest.raises(SettingsError) as raised:
        open_last_update("dev")
    (problem,) = raised.value.problems
    assert problem.startswith(str(file))
    assert seen in problem
    assert "; allowed: a YAML file with the project's name" in problem
    subprocess.run(["bash", "-c", str(raised.value.next_step).split("`")[1]], check=True)
    assert project_name(file.parent) == "shop"


def test_a_damaged_project_file_without_a_committed_one_is_for_the_person_to_correct(file: Path) -> None:
    damage(file, "")
    with pytest.raises(SettingsError) as raised:
        ask_pulumi(file.parent, "stack")
    assert raised.value.next_step == f"correct {file}, or restore it from a backup"
