"""`metalswarm plan` shows what an update would do, for a terminal or as the comment of a pull request."""

import json
import os
import sys
import tempfile
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Annotated, Any

import typer

from metalswarm.cli.arguments import StackName
from metalswarm.commands.review.approval import LABEL, Loss, Verdict, deployed_commits
from metalswarm.commands.review.events import Preview, read_preview, without
from metalswarm.commands.review.markdown import render, shorten
from metalswarm.commands.review.pull_request import Repository, StackComment
from metalswarm.errors import InputError, MetalError, SettingsError
from metalswarm.paths import path_exists
from metalswarm.project.git import git, worktree
from metalswarm.project.process import run
from metalswarm.project.pulumi_cli import check_stack_file, project_folder, pulumi_path, selected_stack
from metalswarm.project.stack import Stack
from metalswarm.settings.validate import natural

app = typer.Typer(help="Show what an update would do, without contacting a host.")

_UNKNOWN_COMMIT = (
    "approvals in pull requests do not count, because they may have been used already: the stack's history names no "
    "commit of this clone for the last successful update. This happens after the state was moved or imported, after a "
    "failed first update, and in a shallow clone"
)


@app.callback(invoke_without_command=True)
def plan(
    markdown: Annotated[bool, typer.Option("--markdown", help="Print the comment for a pull request.")] = False,
    comment: Annotated[
        bool, typer.Option("--comment", help=f"In CI: write that comment, and require the label {LABEL}.")
    ] = False,
    approved: Annotated[
        bool, typer.Option("--approved", help="In CI: refuse to erase disks without a merged pull request's label.")
    ] = False,
    erase: Annotated[
        list[str] | None, typer.Option(envvar="METALSWARM_ERASE", help="A host that --approved lets erase.")
    ] = None,
    older: Annotated[
        bool,
        typer.Option(
            "--older", envvar="METALSWARM_OLDER", help="Let --approved accept a commit before the deployed one."
        ),
    ] = False,
    summary: Annotated[
        Path | None, typer.Option(envvar="GITHUB_STEP_SUMMARY", help="Append the whole plan to this file.")
    ] = None,
    stack: StackName = None,
) -> None:
    """Preview an update. Exit code 1 means that it is refused, or erases disks without approval."""
    folder = project_folder()
    name = stack or selected_stack(folder)
    if approved and not older:
        _refuse_older(folder, name)
    pull = _pull_request() if comment else {}
    found = _preview(folder, name)
    merged = _merged(folder, name, pull["base"]["ref"]) if pull else Preview()
    found = without(found, merged)
    commit = pull["head"]["sha"] if pull else git(folder, "describe", "--always", "--dirty", "--exclude=*")
    loss = Loss(name, commit, frozenset(found.report.erased))
    repository = Repository.of_run(os.environ) if pull else None
    if repository and repository.is_merged(pull["number"]):
        # A new label starts a run after the merge, too.
        typer.echo("The pull request is merged. Its comment stays, because the deploy reads the approval there.")
        return
    own = StackComment(repository, pull["number"], name) if repository else None
    if own:
        verdict = own.decide(loss)
        refused, why = loss.hosts if verdict.missing else frozenset(), ""
    else:
        refused, why = _unapproved(folder, loss, erase or ()) if approved else (loss.hosts, "")
        verdict = Verdict(loss, _let_erase(refused) if refused else "")
    whole = render(found, verdict, merged.report.lines)
    if summary and (found.edited or found.report.lines):
        with summary.open("a", encoding="utf-8") as file:
            file.write(whole)
    text = whole if found.edited else ""
    if own:
        # Only GitHub shows the summary.
        sys.stdout.write(text)
        own.write(shorten(text, "The output of the CI run has the whole plan."))
    elif markdown:
        sys.stdout.write(shorten(text, "`metalswarm plan --summary FILE` writes the whole plan."))
    else:
        sys.stdout.writelines(f"{line}\n" for line in _plain(found))
    if refused and (own or approved):
        names = ", ".join(sorted(refused, key=natural))
        raise MetalError(f"the disks of {names} would be erased without approval", seen=why, next_step=verdict.missing)
    if found.refusals:
        raise typer.Exit(1)


def _refuse_older(folder: Path, stack: str) -> None:
    """Refuse to deploy a commit before that of the last successful update, as a repeated old job would."""
    head = git(folder, "rev-parse", "HEAD")
    for last in _deployed(folder, stack)[:1] if head else ():
        if last != head and git(folder, "merge-base", head, last) == head:
            raise MetalError(
                f"commit {head[:10]} is older than {last[:10]}, which is deployed to {stack}",
                next_step="deploy the newest commit, or revert changes in a new one. To go back all the same, set "
                "`METALSWARM_OLDER=true` for the deploy",
            )


def _unapproved(folder: Path, loss: Loss, named: Collection[str]) -> tuple[frozenset[str], str]:
    """Return the hosts that neither the operator nor a merged pull request lets erase, and why if none can."""
    left = loss.hosts.difference(named)
    if not (left and os.environ.get("GITHUB_API_URL")):
        return left, ""
    commits = _undeployed(folder, loss.stack)
    if commits is None:
        return left, _UNKNOWN_COMMIT
    return left - Repository.of_run(os.environ).approved_hosts(loss.stack, commits), ""


def _let_erase(hosts: Collection[str]) -> str:
    """Return how to deploy all the same, as the CI offers it."""
    names = " ".join(sorted(hosts, key=natural))
    if os.environ.get("GITHUB_API_URL"):
        return f"run this workflow by hand with `{names}` as `erase`, which lets it erase these hosts"
    return f"set `METALSWARM_ERASE='{names}'` for the deploy, which lets it erase these hosts"


def _merged(folder: Path, stack: str, branch: str) -> Preview:
    """Preview the branch into which a pull request will be merged. Empty if it is deployed."""
    target = git(folder, "rev-parse", "--verify", "--quiet", f"origin/{branch}")
    if not target or target in _deployed(folder, stack)[:1]:
        return Preview()
    with worktree(folder, target) as there:
        return _preview(there, stack)


def _preview(folder: Path, stack: str) -> Preview:
    """Run `pulumi preview` and read its events.

    :raises MetalError: it could not compare anything.
    """
    try:
        check_stack_file(folder, stack)
    except SettingsError as error:
        return Preview(refusals=(str(error),))
    with tempfile.TemporaryDirectory(prefix="metalswarm-") as temporary:
        log = Path(temporary, "events")
        command = [pulumi_path(), "preview", "--non-interactive", "--stack", stack, "--event-log", str(log)]
        # Without this variable, the CLI has no option `--event-log`. Pulumi's Automation API sets it too.
        environment = {**os.environ, "PULUMI_DEBUG_COMMANDS": "true"}
        code, output = run(command, folder=folder, environment=environment, capture=True)
        events = map(json.loads, log.read_text(encoding="utf-8").splitlines()) if path_exists(log) else ()
        found = read_preview(events)
    if found is None:
        Stack(stack, folder).state()  # if the state cannot be read, this error has the cure
    if found is None or (code and not found.refusals):
        raise MetalError(
            f"pulumi preview ended with exit code {code}",
            seen=output.strip()[-2000:] or "the error above",
            next_step="correct it, and run the same command again",
        )
    return found


def _plain(found: Preview) -> Iterator[str]:
    yield from (f"warning: {text}" for text in found.warnings)
    yield from (text if text.startswith("configuration refused") else f"refused: {text}" for text in found.refusals)
    yield from found.report.lines
    yield from (f"{one.operation} {one.type} {one.name}" for one in found.others)
    if not (found.refusals or found.report.lines or found.others):
        yield "nothing changes"


def _pull_request() -> dict[str, Any]:
    """Return the pull request of this CI run.

    :raises InputError: the run is not about a pull request.
    """
    path = os.environ.get("GITHUB_EVENT_PATH")
    pull = json.loads(Path(path).read_text(encoding="utf-8")).get("pull_request") if path else None
    if pull is None:
        raise InputError(["--comment: this is no CI run of a pull request"], next_step="use `--markdown`")
    return dict(pull)


def _undeployed(folder: Path, stack: str) -> frozenset[str] | None:
    """Return the commits that no successful update has deployed; None if that cannot be told."""
    if deployed := _deployed(folder, stack):
        return frozenset(git(folder, "rev-list", "HEAD", "--not", *deployed).split())
    if Stack(stack, folder).state().was_updated:
        return None
    # The first deploy. Older commits may have been deployed with another state.
    return frozenset(git(folder, "rev-parse", "HEAD").split())


def _deployed(folder: Path, stack: str) -> list[str]:
    """Return the commits of successful updates, the newest first. Empty unless this clone has the newest one."""
    commits = deployed_commits(Stack(stack, folder).history())
    known = [commit for commit in commits if commit and git(folder, "cat-file", "-t", commit) == "commit"]
    return known if known[:1] == commits[:1] else []
