import re
import signal
import sys
from importlib.metadata import version
from pathlib import Path

import pytest
import typer.main
from typer.testing import CliRunner

from metalswarm.advice import naming_stack
from metalswarm.cli import start
from metalswarm.cli.main import app, main
from metalswarm.errors import MetalError
from tests.unit.cli.commands import commands_of


def said(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], *arguments: str) -> str:
    monkeypatch.setattr(sys, "argv", ["metalswarm", *arguments])
    with pytest.raises(SystemExit) as end:
        main()
    assert end.value.code
    return capsys.readouterr().err


def test_a_folder_that_is_a_file_is_one_line(tmp_path: Path, monkeypatch, capsys) -> None:
    file = tmp_path / "file"
    file.touch()
    assert said(monkeypatch, capsys, "schema", "--write", str(file)) == f"metalswarm: {file}: File exists\n"


def test_no_argument_ends_in_a_traceback(tmp_path: Path, monkeypatch, capsys) -> None:
    monkeypatch.chdir(tmp_path)
    for arguments in (["nothing"], ["status"], ["context", "blue"], ["validate", "nowhere"], ["schema"], ["lab", "x"]):
        assert "Traceback" not in said(monkeypatch, capsys, *arguments)


@pytest.mark.parametrize("option", [["--stack", "prod"], ["--stack=prod"]])
def test_advice_names_the_stack_that_was_asked_for(monkeypatch, capsys, option: list[str]) -> None:
    def fail() -> None:
        raise MetalError("off", host="n1", next_step="`pulumi up --refresh`, then `metalswarm ssh n1 'ls; id'`")

    monkeypatch.setattr("metalswarm.cli.main.app", fail)
    assert said(monkeypatch, capsys, "backup", "blue", *option) == (
        "n1: off\n  next: `pulumi up --stack prod --refresh`, then `metalswarm ssh --stack prod n1 'ls; id'`\n"
    )


def test_ctrl_c_while_a_command_is_loaded_is_one_word(monkeypatch, capsys) -> None:
    def interrupted() -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("metalswarm.cli.main.app", interrupted)
    monkeypatch.setattr(sys, "argv", ["metalswarm", "status"])
    before = signal.getsignal(signal.SIGINT)
    try:
        with pytest.raises(SystemExit) as end:
            start()
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGINT, before)
    assert (end.value.code, capsys.readouterr().err) == (130, "interrupted\n")


def test_a_certificate_ends_within_ten_years(monkeypatch, capsys) -> None:
    assert "3650" in said(monkeypatch, capsys, "context", "blue", "--days", "99999999999")


def test_the_version_is_that_of_the_package() -> None:
    done = CliRunner().invoke(app, ["--version"])
    assert (done.exit_code, done.output) == (0, f"metalswarm {version('metalswarm')}\n")


def test_an_installed_package_offers_no_commands_of_the_checkout(monkeypatch) -> None:
    def offered() -> set[str]:
        return set(re.findall(r"\b(demo|lab|status)\b", CliRunner().invoke(app, ["--help"]).output))

    assert offered() == {"demo", "lab", "status"}
    monkeypatch.setattr("metalswarm.cli.main.CHECKOUT", None)
    assert offered() == {"status"}
    assert CliRunner().invoke(app, ["lab"]).exit_code == 2


def test_a_hint_names_the_stack_in_every_command_that_has_the_option() -> None:
    """`adopt` and `init` are left out: their option names a new stack."""
    names = {name for name, flags in commands_of(typer.main.get_command(app)) if "--stack" in flags}
    names -= {"metalswarm adopt", "metalswarm init"}
    assert "metalswarm heal" in names
    assert {naming_stack(f"`{name}`", "acme/prod") for name in names} == {
        f"`{name} --stack acme/prod`" for name in names
    }
