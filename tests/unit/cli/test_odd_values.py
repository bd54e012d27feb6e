"""Odd values for every argument and option of every command: each is answered in words, never with a traceback."""

import base64
import json
import re
import signal
import sys
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
import typer

from lab.api import Lab
from lab.spec import LabError, LabSpec, write_lab
from metalswarm.cli import main
from metalswarm.context import Context
from metalswarm.errors import MetalError, SettingsError
from tests.unit.small_fleet import document, write_inventory

VALUES = (
    "",
    "-1",
    "99999999999999999999",
    "nan",
    "../..",
    "[bold]x[/nothing]",
    "x" * 300,  # longer than a file name
    "a\nb",
    "\udcff\udcfe",  # bytes that are no text, as Python reads them from the command line
    "folder",
    "loop",
    "binary.yaml",
    "bomb.yaml",
)
REQUIRED = {"act": "status", "device": "disk", "plugged": "in", "manager": "ssh://10.0.0.1", "ranges": "10.9.1.0/30"}
REQUIRED |= {
    "cluster": "blue",
    "host": "n1",
    "file": "file.yaml",
    "files": "file.yaml",
    "entries": "n1=10.0.0.1,bmc=none",
}
ACTS = "would act now"


def commands(command: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield a command and all commands below it, with the words that call them."""
    yield path, command
    if hasattr(command, "list_commands"):
        context = typer.Context(command)
        for name in command.list_commands(context):
            yield from commands(command.get_command(context, name), (*path, name))


ALL = dict(commands(typer.main.get_command(main.app)))
_get_command = cache(typer.main.get_command)


def calls(path: tuple[str, ...]) -> Iterator[list[str]]:
    """Yield a command's calls: its arguments, and one odd value for one of them or for an option."""
    parameters = ALL[path].params
    arguments = {each.name: REQUIRED[each.name] for each in parameters if each.name in REQUIRED}
    below = ["up"] if path == ("lab",) else []
    for each in parameters:
        for value in VALUES:
            if each.param_type_name == "argument":
                yield [*path, "--", *{**arguments, each.name: value}.values()]
            elif not each.is_flag:
                yield [*path, f"{each.opts[0]}={value}", *arguments.values(), *below]


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A project with a stack and odd files. Commands stop where they would contact or start something."""
    (tmp_path / "Pulumi.yaml").write_text("name: shop\n")
    write_inventory(tmp_path)
    (tmp_path / "file.yaml").write_text("hosts: {}\n")
    (tmp_path / "folder").mkdir()
    (tmp_path / "loop").symlink_to("loop")
    (tmp_path / "binary.yaml").write_bytes(b"\xff\xfe\0\x81")
    nested = [f"{name}: &{name} [{', '.join([f'*{below}'] * 9)}]\n" for below, name in pairwise("abcdefghi")]
    (tmp_path / "bomb.yaml").write_text("a: &a [x]\n" + "".join(nested))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))

    seed = base64.b64encode(bytes(32)).decode()
    settings = {"metalswarm:fleet": {"value": json.dumps(document())}, "metalswarm:seed": {"value": seed}}

    def pulumi(_: Path, *words: str, **variables: str) -> str:
        if "--show-name" in words:
            return "dev\n"
        if words[-1] != "dev":
            raise SettingsError([f"pulumi {words[0]}: no stack named {words[-1]!r} found"])
        return json.dumps(settings if words[0] == "config" else {})

    monkeypatch.setattr("metalswarm.project.stack.ask_pulumi", pulumi)

    def stop(*_: object, **__: object) -> None:
        raise MetalError(ACTS)

    def stop_lab(*_: object, **__: object) -> None:
        raise LabError(ACTS)

    monkeypatch.setattr(Context, "open", stop)
    monkeypatch.setattr("metalswarm.commands.discover.scan.discover", stop)
    monkeypatch.setattr("metalswarm.cli.context.accepts_connections", lambda *_: True)
    monkeypatch.setattr("metalswarm.cli.context._times_out", lambda *_: False)
    monkeypatch.setattr("metalswarm.cli.context._endpoint", lambda *_: ("tcp://10.0.0.1:2475", True))
    for name in ("up", "down", "status", "host"):
        monkeypatch.setattr(Lab, name, stop_lab)
    # Typer builds all commands again for each call.
    monkeypatch.setattr("typer.main.get_command", _get_command)
    write_lab(LabSpec(directory=tmp_path / "lab"))
    monkeypatch.setattr("metalswarm.cli.lab._STANDARD", LabSpec(directory=tmp_path / "lab"))
    return tmp_path


@pytest.mark.parametrize("path", [path for path in ALL if any(calls(path))], ids=" ".join)
def test_every_odd_value_is_answered_in_words(path, project, monkeypatch, capsys) -> None:
    wrong = []
    for words in calls(path):
        monkeypatch.setattr(sys, "argv", ["metalswarm", *words])
        handler = signal.getsignal(signal.SIGINT)
        code: object = 0
        try:
            main.main()
        except SystemExit as end:
            code = end.code or 0
        except BaseException as error:
            code = repr(error)
        finally:
            signal.signal(signal.SIGINT, handler)
        told = capsys.readouterr()
        said = told.out + told.err
        if code not in (0, 1, 2) or re.search(r"\bNone\b|(?<![\w/])b'|Traceback", said) or not said.strip():
            wrong.append(f"{words}: {code}: {said[-300:]}")
    assert not wrong, "\n".join(wrong)
