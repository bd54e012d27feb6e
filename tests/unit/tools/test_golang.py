"""Choice of the Go for a build."""

import hashlib
import os
import platform
import subprocess
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from tools import golang
from tools.cache import ROOT
from tools.golang import go_variables, is_at_least, needed_version


def write_go(folder: Path, version: str) -> None:
    folder.mkdir(parents=True)
    (folder / "go").write_text(f"#!/bin/sh\necho go version go{version} linux/amd64\n")
    (folder / "go").chmod(0o755)


def go_output(module: Path, *arguments: str) -> str:
    return subprocess.check_output(["go", *arguments], env=os.environ | go_variables(module), text=True)


@pytest.fixture
def module(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Give a module that needs Go 1.25.11, on a machine whose `go` is broken, with an official Go 1.26.7."""
    write_go(tmp_path / "release/bin", "1.26.7")
    archive = tmp_path / "go.tar.gz"
    with tarfile.open(archive, "w:gz") as tar:
        tar.add(tmp_path / "release", "go")
    archives = {(platform.system(), platform.machine()): ("", hashlib.sha256(archive.read_bytes()).hexdigest())}
    monkeypatch.setattr(golang, "RELEASE", replace(golang.RELEASE, url=archive.as_uri(), archives=archives))
    monkeypatch.setattr(golang, "SHARED", tmp_path / "cache")
    write_go(tmp_path / "broken", "")
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{tmp_path}/broken", prepend=":")
    (tmp_path / "go.mod").write_text("module example/probe\n\ngo 1.25.11\n")
    return tmp_path


@pytest.mark.parametrize("version", ["1.25.11", "1.26.0", "1.100.1"])
def test_a_go_on_path_that_is_new_enough_is_used(module: Path, version: str) -> None:
    write_go(module / "bin", version)
    assert f"go{version} " in go_output(module)
    assert not (module / "cache").exists()


@pytest.mark.parametrize("version", ["1.19.8", "1.22.2", "1.24.4", "1.25.9", "1.25rc1"])
def test_an_old_go_counts_as_none(module: Path, capsys: pytest.CaptureFixture[str], version: str) -> None:
    write_go(module / "bin", version)
    assert "go1.26.7 " in go_output(module)
    assert f"version {version}, but the build needs 1.25.11 or newer" in capsys.readouterr().err


def test_a_machine_without_go_downloads_it_once(module: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(golang.shutil, "which", lambda name: None)
    assert "go1.26.7 " in go_output(module)
    (module / "go.tar.gz").unlink()
    assert "go1.26.7 " in go_output(module)


@pytest.mark.integration
def test_conda_forge_has_a_go_for_machines_that_cannot_download_the_release(module: Path, monkeypatch, capsys) -> None:
    (module / "go.tar.gz").unlink()
    monkeypatch.setenv("GOROOT", str(module / "release"))
    version, standard_library = go_output(module, "env", "GOVERSION"), go_output(module, "list", "fmt")
    assert is_at_least(version.strip().removeprefix("go"), needed_version(ROOT / "tools/go/pulumi"))
    assert standard_library == "fmt\n"
    assert "getting Go from conda-forge" in capsys.readouterr().err


def test_the_pinned_release_can_build_every_module() -> None:
    modules = [path.parent for folder in ("tools", "lab") for path in (ROOT / folder).rglob("go.mod")]
    assert modules
    assert [module for module in modules if not is_at_least(golang.RELEASE.version, needed_version(module))] == []
