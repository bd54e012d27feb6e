"""Commands that read a stack file in which Pulumi has encrypted a setting."""

import os
from pathlib import Path

import pytest
from typer.testing import CliRunner

from metalswarm.cli.validate import app
from metalswarm.project.pulumi_cli import ask_pulumi
from metalswarm.project.settings_edit import StackSettings

SETTINGS = """
config:
  metalswarm:fleet:
    inventory: [inventory.yaml]
    pools: {engines: {purpose: docker, hosts: [n1]}}
"""


def encrypt(project: Path, path: str, value: str) -> None:
    ask_pulumi(project, "config", "set", "--stack", "dev", "--secret", "--path", f"metalswarm:fleet.{path}", value)


@pytest.fixture
def project(tmp_path, monkeypatch, pulumi_bin) -> Path:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(pulumi_bin.parent), prepend=os.pathsep)
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "right")
    monkeypatch.setenv("PULUMI_SKIP_UPDATE_CHECK", "true")
    (tmp_path / "Pulumi.yaml").write_text("name: shop\nruntime: python\n")
    (tmp_path / "Pulumi.dev.yaml").write_text(SETTINGS)
    (tmp_path / "inventory.yaml").write_text("hosts: {n1: {address: 127.0.0.1, bmc: none}}")
    ask_pulumi(tmp_path, "stack", "init", "dev")
    encrypt(tmp_path, "docker.version", "26.1.5*")
    return tmp_path


def test_validate_checks_the_plain_value_and_does_not_show_it(project, monkeypatch):
    done = CliRunner().invoke(app, [])
    assert (done.exit_code, done.output.partition(" hosts")[0]) == (0, "Pulumi.dev.yaml: valid: 1")

    encrypt(project, "pools.engines.on_leave", "token-4711" * 10)
    done = CliRunner().invoke(app, [])
    assert done.exit_code == 1
    assert "pools.engines.on_leave = [secret]: is not an allowed value" in done.output
    assert "4711" not in done.output

    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "wrong")
    done = CliRunner().invoke(app, [])
    assert done.exit_code == 1
    assert "has encrypted values" in done.output
    assert "incorrect passphrase" in done.output


@pytest.mark.full
def test_an_edit_leaves_the_value_encrypted(project):
    settings = StackSettings.open("dev")
    assert settings.draft.fleet.docker.version == "26.1.5*"
    settings.draft.more["hosts", "n1", "hold"] = "repair"
    ((_, text),) = settings.write().values()
    assert "hold: repair" in text
    assert "26.1.5" not in text
