"""The output of `--help`."""

import shlex

import pytest
import typer.main
from typer.testing import CliRunner

from metalswarm.cli.help import EXAMPLES, GROUPS
from metalswarm.cli.main import app
from tests.unit.cli.commands import commands_of

ROOT = typer.main.get_command(app)


def help_of(*words: str) -> str:
    done = CliRunner().invoke(app, [*words, "--help"], terminal_width=80)
    assert done.exit_code == 0, done.output
    return done.output


def test_each_command_has_one_line_in_its_group() -> None:
    text = help_of()
    for title, group in GROUPS.items():
        rows = text.partition(f"\n{title}:\n")[2].partition("\n\n")[0].splitlines()
        assert [tuple(row.split(maxsplit=1)) for row in rows] == list(group.items())
    assert "<bool>" not in text


@pytest.mark.parametrize("name", [name for name, _ in commands_of(ROOT)][1:])
def test_a_subcommand_shows_an_example_and_no_noise(name: str) -> None:
    text = help_of(*name.split()[1:])
    assert name in text.partition("Example")[2]
    assert "completion" not in text
    assert "<bool>" not in text


def test_only_the_program_itself_offers_shell_completion() -> None:
    options = {"--install-completion", "--show-completion"}
    assert {name: flags & options for name, flags in commands_of(ROOT) if flags & options} == {"metalswarm": options}


@pytest.mark.parametrize("example", EXAMPLES)
def test_the_arguments_of_an_example_are_accepted(example: str, tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    words, command = shlex.split(example), ROOT
    for file in ("swarm.backup", "Pulumi.prod.yaml"):
        (tmp_path / file).touch()
    while hasattr(command, "get_command") and words and (below := command.get_command(None, words[0])):
        words, command = words[1:], below
    assert not command.make_context("metalswarm", words).args
