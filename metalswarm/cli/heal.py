"""`metalswarm heal` proposes edits of the settings for dead hosts and small pools, also as a pull request."""

import base64
import json
import os
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Annotated

import typer

from metalswarm.cli.arguments import StackName
from metalswarm.cli.status import observe_stack
from metalswarm.commands.proposals.heal import Proposal, heal, next_step_after
from metalswarm.commands.review.markdown import plain
from metalswarm.commands.review.pull_request import Repository
from metalswarm.errors import InputError
from metalswarm.project.git import add_git_setting, commit_files, git, must_git, worktree
from metalswarm.project.process import METALSWARM, run
from metalswarm.project.settings_edit import StackSettings, print_difference, restore_files

app = typer.Typer()

# Of the branches with proposals, one for each stack.
_BRANCH = "metalswarm/heal-"


@app.command(name="heal")
def heal_command(
    hosts: Annotated[
        list[str] | None, typer.Argument(metavar="HOST", help="Replace these hosts; default: all dead hosts.")
    ] = None,
    pull_request: Annotated[
        bool, typer.Option("--pull-request", help="In CI: open a pull request, unless an earlier one is open.")
    ] = False,
    powered_off: Annotated[
        bool,
        typer.Option(
            "--powered-off", help="You have made sure that the named hosts are off; for hosts whose BMC cannot tell."
        ),
    ] = False,
    stack: StackName = None,
) -> None:
    """Replace dead hosts by free servers, and enlarge pools that are too small for their services.

    The volumes of a dead host are restored from their last backups only if you name it, without --pull-request.

    Only the configuration is edited. `pulumi up` then carries it out. Exit code 1 means that no edit heals a fault,
    or that you must make the printed edits in your program.
    """
    if powered_off and not hosts:
        raise InputError(["--powered-off: names no host; allowed: with HOST"])
    repository = Repository.of_run(os.environ) if pull_request else None
    if repository and (waiting := repository.open_pull(_BRANCH)):
        typer.echo(f"{waiting['html_url']} is open. Merge or close it before another one")
        return
    settings = StackSettings.open(stack)
    _, found = observe_stack(stack)
    proposals = heal(settings.draft, found, hosts or (), restores=not pull_request, powered_off=powered_off)
    has_fault = bool(found.unreadable) or not found.good
    for proposal in proposals:
        typer.echo(proposal.what)
        for line in proposal.edits:
            typer.echo(f"  {line}")
    if settings.program and settings.draft.changes:
        typer.echo(settings.program.advice())
        raise typer.Exit(1)
    name = settings.stack.rpartition("/")[2]
    branch = f"{_BRANCH}{name}"
    title = f"Heal {name}: {'; '.join(proposal.what for proposal in proposals if proposal.edits)}"[:200]
    if repository and settings.draft.changes and (declined := repository.declined_pull(branch, title)):
        typer.echo(f"{declined['html_url']} was closed without a merge, so it is not opened again")
    elif settings.draft.changes:
        changed = settings.write()
        print_difference(changed)
        if repository:
            _propose(repository, settings, changed, proposals, branch, title)
        else:
            typer.echo(f"next: {next_step_after(proposals)}")
    elif not proposals:
        typer.echo("no edit heals it" if has_fault else "nothing to heal")
        if found.next_step:
            typer.echo(f"next: {found.next_step}")
    if not all(proposal.edits for proposal in proposals) or (has_fault and not proposals):
        raise typer.Exit(1)


def _propose(
    repository: Repository,
    settings: StackSettings,
    changed: Mapping[Path, tuple[str, str]],
    proposals: Sequence[Proposal],
    branch: str,
    title: str,
) -> None:
    """Open a pull request with the changed files and the plan, and restore the files here."""
    folder = settings.path.parent
    try:
        commit = commit_files(folder, changed, title)
    finally:
        restore_files(changed)
    login = base64.b64encode(f"x-access-token:{os.environ['GITHUB_TOKEN']}".encode()).decode()
    add_git_setting("http.extraHeader", f"Authorization: Basic {login}")
    server = os.environ.get("GITHUB_SERVER_URL")
    remote = f"{server}/{os.environ['GITHUB_REPOSITORY']}" if server else "origin"
    must_git(folder, "push", "--quiet", "--force", remote, f"{commit}:refs/heads/{branch}")
    lines = [f"- {plain(one.what)}\n" + "".join(f"  - {plain(line)}\n" for line in one.edits) for one in proposals]
    body = "".join(lines) + "\nNothing happens before you merge this. To decline, close it."
    base = os.environ.get("GITHUB_REF_NAME") or git(folder, "rev-parse", "--abbrev-ref", "HEAD")
    pull = repository.create_pull(branch, base, title, body)
    typer.echo(f"opened {pull['html_url']}")
    # The forge starts no workflow for a pull request of its own token, so its comment and its check come from here.
    with worktree(folder, commit) as there, tempfile.NamedTemporaryFile("w", suffix=".json") as event:
        json.dump({"pull_request": pull}, event)
        event.flush()
        command = [*METALSWARM, "plan", "--comment", "--stack", settings.stack]
        refused, _ = run(command, folder=there, environment={**os.environ, "GITHUB_EVENT_PATH": event.name})
    if not repository.set_check(commit, passed=not refused):
        typer.echo("Its required check is missing. Add `statuses: write` to the permissions of this workflow.")
