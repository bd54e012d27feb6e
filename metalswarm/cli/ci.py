"""`metalswarm ci` is what a CI runs: the comment of a pull request, the update after a merge, the look for drift."""

import os
import re
import subprocess
import sys
import time
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import psutil
import typer

from metalswarm.commands.review.markdown import fenced
from metalswarm.errors import InputError, MetalError
from metalswarm.paths import path_exists
from metalswarm.project.git import AS_CI, add_git_setting, git
from metalswarm.project.official_compose import provide_compose
from metalswarm.project.official_pulumi import install_pulumi
from metalswarm.project.process import METALSWARM, run
from metalswarm.project.pulumi_cli import project_folder, pulumi_path

app = typer.Typer()

_UNATTENDED = ("--yes", "--skip-preview", "--non-interactive")
# Pulumi lets running operations end, and writes its state.
_END_SECONDS = 300.0


class _Task(StrEnum):
    PREVIEW = "preview"
    DEPLOY = "deploy"
    CORRECT = "correct"
    DRIFT = "drift"
    NIGHTLY = "nightly"


@app.command()
def ci(
    task: Annotated[
        _Task,
        typer.Argument(
            help="preview writes the comment of a pull request. deploy plans again, then updates. correct does the "
            "same, and undoes manual changes on the hosts. drift only names them. nightly does that, writes a page, "
            "and opens a pull request that replaces dead hosts."
        ),
    ],
    stacks: Annotated[
        list[str] | None,
        typer.Argument(metavar="STACK", help="Default: the names in METALSWARM_STACKS, as in `prod dev`."),
    ] = None,
    minutes: Annotated[
        float,
        typer.Option(
            envvar="MINUTES", min=0, help="Interrupt the run after this time. It then has 5 minutes to save the state."
        ),
    ] = 60,
    stop_on_failure: Annotated[
        bool,
        typer.Option(
            "--stop-on-failure",
            envvar="METALSWARM_STOP_ON_FAILURE",
            help="With deploy and correct: do not update the stacks after one that has failed.",
        ),
    ] = False,
) -> None:
    """Run a step of a CI for each stack. `metalswarm init --ci` writes workflows that call it."""
    end = time.monotonic() + 60 * minutes - _seconds_since_start()
    names = stacks or re.findall(r"[\w./-]+", os.environ.get("METALSWARM_STACKS", ""), re.ASCII)
    if not names:
        raise InputError(["METALSWARM_STACKS: is not set; allowed: names of stacks, as in `prod dev`"])
    folder = project_folder()
    _trust_checkout()
    if task is _Task.PREVIEW and (base := os.environ.get("GITHUB_BASE_REF")):
        _merge(folder, base)
    # Containers often forbid bytecode. Each process of a run would then compile every module again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    install_pulumi()
    provide_compose()
    steps = _Steps(folder, end)
    failed = 0
    for done, name in enumerate(names, 1):
        failed = getattr(steps, task)(name) or failed
        if failed and stop_on_failure and task in (_Task.DEPLOY, _Task.CORRECT) and names[done:]:
            typer.echo(f"not updated, because {name} has failed: {', '.join(names[done:])}", err=True)
            break
    raise typer.Exit(failed)


def _seconds_since_start() -> float:
    """Return the age of this process. It includes the script that made the environment and became this program."""
    return max(time.time() - float(psutil.Process().create_time()), 0)


def _trust_checkout() -> None:
    """Let git read a checkout of another user, which is usual in containers."""
    add_git_setting("safe.directory", "*")


def _merge(folder: Path, base: str) -> None:
    """Merge the base branch. If that changes the files, start again with the packages and the code of the merge.

    GitHub checks out the merge. Other forges check out the branch, without what was merged meanwhile.

    :raises MetalError: the branches cannot be merged.
    """
    before = git(folder, "rev-parse", "HEAD")
    merge = ["git", "-C", str(folder), *AS_CI, "merge", "--quiet", "--no-edit", f"origin/{base}"]
    if subprocess.run(merge, check=False).returncode:
        raise MetalError(
            f"{base} cannot be merged into the branch, see above",
            next_step="after a conflict, do it yourself. "
            "Otherwise let the CI fetch all commits and branches, as `fetch-depth: 0` does",
        )
    if git(folder, "rev-parse", "HEAD") != before:
        script = folder / "tools" / "ci.sh"
        again = (str(script),) if path_exists(script) else (*METALSWARM, "ci")
        os.execv(again[0], [*again, *sys.argv[2:]])


@dataclass(frozen=True)
class _Steps:
    """Steps for one stack. They return an exit code.

    :ivar end: monotonic seconds at which a run is interrupted.
    """

    folder: Path
    end: float

    def preview(self, stack: str) -> int:
        # Without the API of GitHub, Gitea or Forgejo, the comment is the output.
        form = "--comment" if os.environ.get("GITHUB_API_URL") else "--markdown"
        return self._run(*METALSWARM, "plan", "--stack", stack, form)[0]

    def deploy(self, stack: str) -> int:
        refused, _ = self._run(*METALSWARM, "plan", "--stack", stack, "--approved")
        return refused or self._run(pulumi_path(), "up", *_UNATTENDED, "--stack", stack)[0]

    def correct(self, stack: str) -> int:
        return self._run(pulumi_path(), "refresh", *_UNATTENDED, "--stack", stack)[0] or self.deploy(stack)

    def drift(self, stack: str) -> int:
        code, found = self._run(*METALSWARM, "status", "--stack", stack, capture=True)
        text = f"### Hosts of `{stack}`, compared with the last update\n\n{fenced(found.rstrip())}\n"
        typer.echo(text, nl=False)
        if summary := os.environ.get("GITHUB_STEP_SUMMARY"):
            with Path(summary).open("a", encoding="utf-8") as file:
                file.write(text)
        if code and os.environ.get("GITHUB_API_URL"):
            typer.echo("To undo manual changes, run this workflow by hand as `correct`.")
        return code

    def nightly(self, stack: str) -> int:
        code = self.drift(stack)
        failed, _ = self._run(*METALSWARM, "report", "--stack", stack)
        if os.environ.get("GITHUB_API_URL"):
            code = self._run(*METALSWARM, "heal", "--stack", stack, "--pull-request")[0] or code
        return code or failed

    def _run(self, *command: str, capture: bool = False) -> tuple[int, str]:
        limit = max(self.end - time.monotonic(), 1)
        return run(command, folder=self.folder, capture=capture, timeout=_END_SECONDS, limit=limit, tethered=True)
