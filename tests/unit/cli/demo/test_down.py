"""The output of `metalswarm demo down`, without virtual servers and with a script as Pulumi's CLI."""

import re
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

from metalswarm.cli.demo import command
from metalswarm.cli.demo.environment import Demo


@pytest.fixture
def down(tmp_path, monkeypatch):
    """Give a function that runs the command in a temporary checkout, and returns its result."""
    demo = Demo(tmp_path / ".metalswarm" / "demo")
    demo.prepare(docker=tmp_path / "docker", ssh_key=tmp_path / "key", bmc_login=tmp_path / "login")

    def demos():
        return demo

    demos.of_metal = lambda: Demo(tmp_path / ".metalswarm" / "never-started")
    monkeypatch.setattr(command, "Demo", demos)
    monkeypatch.setattr(command, "CHECKOUT", tmp_path)
    monkeypatch.setattr(command, "_root_only", lambda: None)
    monkeypatch.setattr(command, "other_lab", lambda spec: None)
    monkeypatch.setattr(command, "Lab", SimpleNamespace(from_spec=lambda spec: SimpleNamespace(down=lambda: None)))
    monkeypatch.setattr(Demo, "variables", lambda self: {"PATH": str(tmp_path)})

    def run(destroy_code, *options):
        pulumi = tmp_path / "pulumi"
        pulumi.write_text(f'#!/bin/sh\n[ "$1" != destroy ] || exit {destroy_code}\n')
        pulumi.chmod(0o755)
        return CliRunner().invoke(command.app, ["down", *options], catch_exceptions=False)

    return run


@pytest.mark.parametrize("arguments", [(0,), (1, "--force")])
def test_a_removed_demo_names_its_caches_and_no_deleted_log(down, tmp_path, arguments):
    output = down(*arguments).output
    assert "$ pulumi destroy" in output
    assert ".log" not in output
    assert f"{tmp_path}/.metalswarm/cache" in output.partition("What stays:")[2]


def test_a_failed_destroy_names_a_log_that_exists(down, tmp_path):
    result = down(1)
    assert result.exit_code == 1
    assert (tmp_path / re.search(r"full output: (.+)", result.output)[1]).exists()
