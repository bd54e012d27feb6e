"""`metalswarm plan` without the engine: its arguments, and which approvals count."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from typer.testing import CliRunner

from metalswarm.cli import plan
from metalswarm.cli.main import app
from metalswarm.commands.review.events import Preview
from metalswarm.commands.review.report import Report
from metalswarm.project.git import AS_CI, must_git
from metalswarm.project.stack import Stack
from metalswarm.stored.state import State
from tests.unit.review.github import TOKEN, Github, serve


def test_a_stack_file_that_is_no_yaml_is_a_refusal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("GITHUB_STEP_SUMMARY", raising=False)
    (tmp_path / "Pulumi.yaml").write_text("name: metalswarm\n")
    (tmp_path / "Pulumi.prod.yaml").write_text("config:\n  a: [\n")
    ended = CliRunner().invoke(app, ["plan", "--stack", "prod", "--markdown"])
    assert ended.exit_code == 1
    assert "<!-- metalswarm plan prod of nowhere erases -->" in ended.output
    assert "**Refused: do not merge.**" in ended.output
    assert "Pulumi.prod.yaml: " in ended.output
    assert "did not find expected node content" in ended.output


def test_a_comment_needs_a_pull_request(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "Pulumi.yaml").write_text("name: metalswarm\n")
    (tmp_path / "event.json").write_text("{}")
    for path in ("", str(tmp_path / "event.json")):
        monkeypatch.setenv("GITHUB_EVENT_PATH", path)
        ended = CliRunner().invoke(app, ["plan", "--stack", "prod", "--comment"])
        assert "this is no CI run of a pull request" in str(ended.exception)


@pytest.fixture
def commits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, str]]:
    """Give a repository whose plan erases n4 and n5. Its second commit has approved n4, its third and newest n5."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "Pulumi.yaml").write_text("name: metalswarm\n")
    must_git(tmp_path, "init")
    found = {"unpushed": "1" * 40, "no commit": ""}
    for name in ("first", "second", "third"):
        must_git(tmp_path, *AS_CI, "commit", "--allow-empty", f"--message={name}")
        found[name] = must_git(tmp_path, "rev-parse", "HEAD")
    monkeypatch.setattr(plan, "_preview", lambda *_: Preview(Report(erased=("n4", "n5"))))
    with serve(Github()) as github:
        for pull, name, host in ((1, "second", "n4"), (2, "third", "n5")):
            github.merged[pull] = github.heads[pull] = found[name]
            github.add(pull, f"<!-- metalswarm plan prod of {found[name]} erases {host} approved by bob -->")
            github.label(pull)
        monkeypatch.delenv("GITHUB_STEP_SUMMARY", raising=False)
        monkeypatch.setenv("GITHUB_API_URL", github.url)
        monkeypatch.setenv("GITHUB_GRAPHQL_URL", f"{github.url}/graphql")
        monkeypatch.setenv("GITHUB_REPOSITORY", "acme/metal")
        monkeypatch.setenv("GITHUB_TOKEN", TOKEN)
        yield found


@pytest.mark.parametrize(
    ("history", "updated", "refused", "unknown"),
    [
        pytest.param(["first"], True, "", False, id="both approvals are new"),
        pytest.param(["second", "first"], True, "n4", False, id="one approval was used"),
        pytest.param(["first", "second"], True, "n4", False, id="an older commit was deployed again"),
        pytest.param([], False, "n4", False, id="a new stack"),
        pytest.param([], True, "n4, n5", True, id="the state was moved"),
        pytest.param(["import", "first"], True, "n4, n5", True, id="the state was imported"),
        pytest.param(["unpushed", "first"], True, "n4, n5", True, id="the last commit is not in this clone"),
        pytest.param(["no commit", "first"], True, "n4, n5", True, id="the last update was outside a repository"),
    ],
)
def test_an_approval_counts_only_if_it_is_known_to_be_unused(
    commits: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
    history: list[str],
    updated: bool,
    refused: str,
    unknown: bool,
) -> None:
    entries = [
        {"kind": "update", "result": "succeeded", "environment": {"git.head": commits[one]}}
        if one in commits
        else {"kind": one, "result": "succeeded"}
        for one in history
    ]
    resources = [{"type": "pulumi-python:dynamic/metalswarm:FleetPlan"}] if updated else []
    monkeypatch.setattr(Stack, "history", lambda self: entries)
    monkeypatch.setattr(Stack, "state", lambda self: State({"deployment": {"resources": resources}}))
    error = CliRunner().invoke(app, ["plan", "--stack", "prod", "--approved"]).exception
    said = str(error or "")
    assert said.partition("\n")[0] == (refused and f"the disks of {refused} would be erased without approval")
    assert ("approvals in pull requests do not count" in said) == unknown


def test_an_older_commit_is_deployed_only_on_request(commits: dict[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    entries = [{"kind": "update", "result": "succeeded", "environment": {"git.head": commits["third"]}}]
    monkeypatch.setattr(Stack, "history", lambda self: entries)
    monkeypatch.setattr(plan, "_preview", lambda *_: Preview())
    command = ["plan", "--stack", "prod", "--approved"]
    assert CliRunner().invoke(app, command).exit_code == 0
    must_git(Path.cwd(), "checkout", "--detach", commits["second"])
    for given in ("", "false"):
        refused = CliRunner().invoke(app, command, env={"METALSWARM_OLDER": given})
        assert f"is older than {commits['third'][:10]}" in str(refused.exception)
    assert CliRunner().invoke(app, command, env={"METALSWARM_OLDER": "true"}).exit_code == 0
