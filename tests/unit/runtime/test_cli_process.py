"""How a plugin finds the Pulumi command that has started it."""

import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from metalswarm.runtime.command.cli_process import CliProcess, find_cli

PLUGIN = (
    "from metalswarm.runtime.command.cli_process import find_cli; cli = find_cli(); print(cli and cli.arguments[1:])"
)


def found_by(folder: Path, script: str) -> str:
    """Return the arguments that a plugin finds below a CLI with this script, whose name is not `pulumi`."""
    (folder / "cli").write_text(f"{script}\nexit\n")
    variables = {"PYTHON": sys.executable, "PLUGIN": PLUGIN}
    return subprocess.check_output(["/bin/sh", "cli", "up", "--yes"], cwd=folder, env=variables, text=True).strip()


@pytest.mark.parametrize(
    "script",
    [
        pytest.param('"$PYTHON" -c "$PLUGIN" 127.0.0.1:1', id="provider"),
        pytest.param("""/bin/sh -c '"$PYTHON" -c "$PLUGIN" "$1"; exit' sh 127.0.0.1:1""", id="below a launcher"),
        pytest.param("""/bin/sh -c '"$PYTHON" -c "$PLUGIN" .; exit' sh 127.0.0.1:1""", id="below a language host"),
    ],
)
def test_the_cli_is_found_whatever_it_is_called(tmp_path: Path, script: str) -> None:
    assert found_by(tmp_path, script) == "('up', '--yes')"


def test_a_process_that_no_engine_has_started_has_no_cli(tmp_path: Path) -> None:
    assert found_by(tmp_path, '"$PYTHON" -c "$PLUGIN"') == "None"


def test_a_cli_that_may_not_be_read_is_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    def deny(process: psutil.Process) -> list[str]:
        raise psutil.AccessDenied(process.pid)

    monkeypatch.setattr(psutil.Process, "cmdline", deny)
    assert find_cli.__wrapped__() is None


@pytest.mark.parametrize(
    ("typed", "destroys", "stack"),
    [
        ("destroy --yes", True, ""),
        ("dn -ys acme/prod", True, "acme/prod"),
        ("--non-interactive -C up --color=never -v3 down --stack=acme/shop/prod", True, "acme/shop/prod"),
        ("up --stack destroy", False, "destroy"),
        ("--stack down up", False, "down"),
        ("-C destroy up -sprod --skip-preview", False, "prod"),
        ("watch -s=prod", False, "prod"),
        ("", False, ""),
    ],
)
def test_command_and_stack_are_read_as_pulumi_reads_them(typed: str, destroys: bool, stack: str) -> None:
    cli = CliProcess("pulumi", typed.split())
    assert (cli.is_destroy, cli.stack) == (destroys, stack)
