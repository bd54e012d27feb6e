"""The Pulumi CLI of a runner. The download itself is Pulumi's own, and is replaced here."""

import os
import sys
from pathlib import Path

import pytest
from pulumi.automation import PulumiCommand

from metalswarm.errors import MetalError
from metalswarm.project.official_pulumi import install_pulumi


def add_pulumi(folder: Path, version: str) -> None:
    program = folder / "bin" / "pulumi"
    program.parent.mkdir(parents=True, exist_ok=True)
    program.write_text(f"#!/bin/sh\necho v{version}\n")
    program.chmod(0o755)
    (program.parent / "pulumi-language-python").touch()


@pytest.fixture
def installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Give the folders in which Pulumi was asked to install its CLI."""
    asked: list[str] = []

    def install(root: str) -> None:
        asked.append(root)
        add_pulumi(Path(root), "3.260.0")

    (tmp_path / "environment" / "bin").mkdir(parents=True)
    monkeypatch.setattr(sys, "prefix", str(tmp_path / "environment"))
    monkeypatch.setenv("PATH", f"{tmp_path}/runner/bin:/usr/bin:/bin")
    monkeypatch.setattr(PulumiCommand, "install", install)
    return asked


@pytest.mark.parametrize("version", ["", "3.258.1"], ids=["none", "old"])
def test_a_runner_gets_the_official_cli_once(tmp_path: Path, installed: list[str], version: str) -> None:
    if version:
        add_pulumi(tmp_path / "runner", version)
    install_pulumi()
    install_pulumi()
    assert len(installed) == 1
    programs = tmp_path / "environment" / "bin"
    assert os.environ["PATH"].startswith(f"{programs}:")
    assert {path.name for path in programs.iterdir()} == {"pulumi", "pulumi-language-python"}
    assert {path.name for path in programs.parent.iterdir()} == {"bin"}


def test_the_cli_of_the_runner_is_used(tmp_path: Path, installed: list[str]) -> None:
    add_pulumi(tmp_path / "runner", "3.259.0")
    install_pulumi()
    assert installed == []


def test_without_a_download_the_runner_needs_the_cli(installed: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(root: str) -> None:
        raise ConnectionRefusedError(111, "Connection refused")

    monkeypatch.setattr(PulumiCommand, "install", fail)
    with pytest.raises(MetalError, match="cannot be downloaded") as caught:
        install_pulumi()
    assert "install Pulumi on this runner" in caught.value.next_step
