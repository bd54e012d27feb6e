"""The time budget of `make test-integration`. Each job is a shell command that writes down its name."""

import os
from pathlib import Path

import pytest

from tools.testing import commands
from tools.testing.plan import Group
from tools.testing.run import Check

SECONDS = {"short": 1, "changed": 2, "long": 3, "story": 3000}
GROUPS = [
    Group("integration", name, f"tests/{name}.py", marks=frozenset({"lengthy"} if name == "story" else ()))
    for name in SECONDS
]
ALWAYS = {"tests with other programs", "BMC tests with other programs", "Go tests"}


@pytest.fixture
def started(tmp_path, monkeypatch):
    """Give a function that runs suites, and returns the integration jobs that ran, in their order."""
    monkeypatch.chdir(tmp_path)
    for name in ("_require", "_quick", "_long"):
        monkeypatch.setattr(commands, name, lambda *_, **__: None)
    for name in ("_RESULTS", "LOGS"):
        monkeypatch.setattr(commands, name, tmp_path / name)
    monkeypatch.setattr(commands, "_prepared", lambda *_: True)
    monkeypatch.setattr(commands, "_groups", lambda *_: GROUPS)
    monkeypatch.setattr(commands, "_durations", lambda: SECONDS)
    monkeypatch.setattr(commands, "_lock", lambda: os.open(os.devnull, os.O_RDONLY))
    monkeypatch.setattr(commands, "changed_files", lambda _: ["tests/changed.py"])
    monkeypatch.setattr(commands, "go_variables", lambda _: {})
    monkeypatch.setattr(os, "environ", dict(os.environ))

    def stand_in(name, _, seconds, *size, **__):
        return Check(name, ["sh", "-c", 'echo "$0" >>ran', name], seconds, *size)

    monkeypatch.setattr(commands, "Check", stand_in)
    check = commands.Run.check
    monkeypatch.setattr(
        commands.Run, "check", lambda run, checks, until=None, **_: check(run, checks, lanes=1, until=until)
    )

    def started(suites, minutes=None):
        commands.run_tests(suites, minutes=minutes)
        return Path("ran").read_text().splitlines()

    return started


def test_without_a_budget_all_jobs_run_and_the_longest_first(started):
    assert started(["integration"])[len(ALWAYS) :] == ["story", "long", "changed", "short"]


def test_with_a_budget_the_story_and_the_changed_jobs_come_first(started):
    assert started(["integration"], minutes=60)[len(ALWAYS) :][:2] == ["story", "changed"]


def test_a_job_that_does_not_fit_is_counted_as_left_out(started, capsys):
    assert set(started(["integration"], minutes=10)) == {*ALWAYS, "short", "changed", "long"}
    assert "1 left out for lack of time" in capsys.readouterr().out


def test_the_tests_with_other_programs_run_with_any_budget(started):
    assert set(started(["integration"], minutes=0.001)) == ALWAYS


def test_a_budget_for_all_suites_leaves_out_no_integration_test(started):
    assert set(started(commands.SUITES, minutes=0.001)) == {*ALWAYS, *SECONDS}
