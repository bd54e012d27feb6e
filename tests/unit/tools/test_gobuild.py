"""Build of a Go module without dependencies by the real compiler."""

import subprocess
from pathlib import Path

import pytest

from tools import cache, gobuild
from tools.cache import ToolError

pytestmark = pytest.mark.integration


@pytest.fixture
def module(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = tmp_path / "probe"
    folder.mkdir(parents=True)
    (folder / "go.mod").write_text("module example/probe\n\ngo 1.21\n")
    (folder / "main.go").write_text("package main\n\nvar version string\n\nfunc main() { print(version) }\n")
    monkeypatch.setattr(cache, "CACHE", tmp_path / "cache")
    for user in (cache, gobuild):
        monkeypatch.setattr(user, "SHARED", tmp_path / "cache")
    return folder


def build(module: Path, *beside: Path) -> Path:
    return gobuild.go_program(module, "example/probe", "7", beside=beside)


def test_the_program_knows_its_version_and_has_its_files_beside_it(module: Path) -> None:
    program = build(module, module / "go.mod")
    assert subprocess.run([program], capture_output=True, text=True, check=True).stderr == "7"
    assert (program.parent / "go.mod").read_text() == (module / "go.mod").read_text()


def test_other_sources_are_another_program(module: Path) -> None:
    first = build(module)
    (module / "main.go").write_text("package main\n\nfunc main() { print(8) }\n")
    assert build(module) != first


def test_a_failure_shows_what_the_compiler_said(module: Path) -> None:
    (module / "main.go").write_text("package main\n\nfunc main() { nothing() }\n")
    with pytest.raises(ToolError, match="undefined: nothing"):
        build(module)
