"""Commands in advice, if the run is about another stack than the selected one."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from metalswarm.errors import SettingsError
from metalswarm.runtime.command import cli_process, selected

SEED = "next: `openssl rand -base64 32 | pulumi config set --secret metalswarm:seed`, then `metalswarm ssh n1 w`"


@pytest.fixture(autouse=True)
def forgotten() -> Iterator[None]:
    caches = (selected._selected, selected._program)
    for each in caches:
        each.cache_clear()
    yield
    for each in caches:
        each.cache_clear()


def select(folder: Path, monkeypatch: pytest.MonkeyPatch, script: str) -> None:
    (folder / "pulumi").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "pulumi").chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{Path(sys.prefix, 'bin')}:/usr/bin:/bin")


@pytest.mark.parametrize("name", ["prod", "organization/metalswarm/prod"])
def test_commands_name_the_stack_if_another_one_is_selected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    select(tmp_path, monkeypatch, f"echo {name}")
    assert selected.for_stack(SEED, "prod") == SEED
    assert selected.for_stack(SEED, "dev") == (
        "next: `openssl rand -base64 32 | pulumi config set --stack dev --secret metalswarm:seed`, "
        "then `metalswarm ssh --stack dev n1 w`"
    )


def test_without_a_selected_stack_a_command_asks_for_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    select(tmp_path, monkeypatch, "echo 'error: no stack selected' >&2; exit 255")
    assert selected.for_stack(SEED, "dev") == SEED


def test_a_text_without_such_a_command_needs_no_question(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    select(tmp_path, monkeypatch, f"touch {tmp_path}/asked")
    assert selected.for_stack("look at the console of n1", "dev") == "look at the console of n1"
    assert not (tmp_path / "asked").exists()


def test_a_shell_without_the_environment_gets_the_path_of_the_command(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    select(tmp_path, monkeypatch, "echo prod")
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    program = tmp_path / ".venv" / "bin" / "metalswarm"
    program.parent.mkdir(parents=True)
    program.touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path / ".venv"))
    monkeypatch.chdir(tmp_path)
    advice = "run `metalswarm status`, or `cd x && metalswarm ssh n1 w`; `pulumi config get metalswarm:seed`"
    told = advice.replace("metalswarm s", ".venv/bin/metalswarm s")
    assert selected.for_stack(advice, "prod") == told


def type_command(monkeypatch: pytest.MonkeyPatch, *arguments: str) -> None:
    monkeypatch.setattr(cli_process, "find_cli", lambda: cli_process.CliProcess("pulumi", arguments))


def test_a_stack_keeps_its_organisation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    select(tmp_path, monkeypatch, "echo other/prod")
    type_command(monkeypatch, "up")
    assert selected.full_name("prod") == "other/prod"
    type_command(monkeypatch, "up", "--stack", "acme/prod")
    assert selected.full_name("prod") == "acme/prod"
    assert selected.for_stack("`metalswarm status`", "prod") == "`metalswarm status --stack acme/prod`"


def test_an_unknown_organisation_is_not_guessed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    select(tmp_path, monkeypatch, "echo other/prod")
    monkeypatch.setattr(cli_process, "find_cli", lambda: None)
    with pytest.raises(SettingsError, match="its organisation is unknown"):
        selected.full_name("prod")
