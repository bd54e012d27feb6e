"""Which interpreter the launcher becomes, and what it passes on."""

import os
import re
import subprocess
from pathlib import Path

import pytest

CHECKOUT = Path(__file__).resolve().parents[4]
LAUNCHER = CHECKOUT / "providers" / "server" / "pulumi-resource-pulumi-python"


def _environment_in(folder: Path) -> None:
    """A stand-in interpreter that tells how it was called."""
    python = folder / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text('#!/bin/sh\necho "$0|$*|${PYTHONPATH%%:*}|$$"\n')
    python.chmod(0o755)


def _launch(cwd: Path, launcher: Path = LAUNCHER, **variables: str) -> tuple[list[str], int]:
    environment = {"PATH": os.environ["PATH"], **variables}
    with subprocess.Popen(
        [launcher, "127.0.0.1:7"], cwd=cwd, env=environment, stdout=subprocess.PIPE, text=True
    ) as process:
        output, _ = process.communicate(timeout=20)
    return output.strip().split("|"), process.pid


@pytest.mark.parametrize(
    ("made", "variable"),
    [("venvs/one", "venvs/one"), ("venvs/one", "venvs/one/"), ("venvs/one", "{cwd}/venvs/one"), (".venv", "")],
)
def test_becomes_the_interpreter_of_the_project(tmp_path: Path, made: str, variable: str) -> None:
    _environment_in(tmp_path / made)
    variables = {"PULUMI_RUNTIME_VIRTUALENV": variable.format(cwd=tmp_path)} if variable else {}
    (python, arguments, path, pid), started = _launch(tmp_path, **variables)
    assert Path(python) == tmp_path / made / "bin" / "python"
    assert arguments == "-u -m metalswarm.providers.server 127.0.0.1:7"
    assert path == str(CHECKOUT)
    assert int(pid) == started, "signals of the engine must reach the server itself"


@pytest.mark.parametrize("launcher", [LAUNCHER, CHECKOUT / "metalswarm/project/launcher" / LAUNCHER.name])
def test_poetry_names_its_environment(tmp_path: Path, launcher: Path) -> None:
    _environment_in(tmp_path / "elsewhere")
    (tmp_path / "poetry").write_text(f"#!/bin/sh\n[ \"$*\" = 'env info --path' ] && echo {tmp_path}/elsewhere\n")
    (tmp_path / "poetry").chmod(0o755)
    path = f"{tmp_path}:{os.environ['PATH']}"
    (python, *_), _ = _launch(tmp_path, launcher, PULUMI_RUNTIME_TOOLCHAIN="poetry", PATH=path)
    assert Path(python) == tmp_path / "elsewhere" / "bin" / "python"


def test_named_environment_comes_before_the_one_in_the_project(tmp_path: Path) -> None:
    _environment_in(tmp_path / "named")
    _environment_in(tmp_path / ".venv")
    (python, *_), _ = _launch(tmp_path, PULUMI_RUNTIME_VIRTUALENV="named")
    assert Path(python).parents[1].name == "named"


@pytest.mark.parametrize(
    "launcher",
    [
        LAUNCHER,
        *(
            CHECKOUT / "tools" / name
            for name in ("languagehost/pulumi-language-python", "command/pulumi-resource-command")
        ),
    ],
    ids=lambda path: path.name,
)
def test_without_an_environment_the_printed_command_makes_one(tmp_path: Path, launcher: Path) -> None:
    checkout = tmp_path / "my checkout"
    copy = checkout / launcher.relative_to(CHECKOUT)
    copy.parent.mkdir(parents=True)
    copy.write_bytes(launcher.read_bytes())
    copy.chmod(0o755)
    _environment_in(tmp_path / "made")
    (checkout / "Makefile").write_text("venv:\n\tcp -r ../made .venv\n")
    failed = subprocess.run([copy, "127.0.0.1:7"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert failed.returncode == 1
    assert failed.stderr.startswith(f"the Python environment is missing: {checkout}/.venv\n")
    (command,) = re.findall(r"next: `(.+)`", failed.stderr)
    subprocess.run(command, shell=True, cwd=tmp_path, check=True)
    (python, *_), _ = _launch(tmp_path, copy)
    assert Path(python) == checkout / ".venv" / "bin" / "python"
