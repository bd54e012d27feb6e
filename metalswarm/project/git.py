"""Commits of the project's repository."""

import os
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from metalswarm.errors import MetalError

AS_CI = ("-c", "user.name=CI", "-c", "user.email=ci@localhost")
"""Options for commits of a job, which has no user."""


def git(folder: Path, *arguments: str) -> str:
    """Return the output of git; empty after an error."""
    return _run(folder, *arguments).stdout.strip()


def must_git(folder: Path, *arguments: str, **variables: str) -> str:
    """Return the output of git.

    :raises MetalError: it failed.
    """
    done = _run(folder, *arguments, **variables)
    if done.returncode:
        step = "correct it, and run the job again. To push, the job needs the permission to write contents"
        raise MetalError(f"`git {arguments[0]}` failed", seen=done.stderr.strip()[-1000:], next_step=step)
    return done.stdout.strip()


def _run(folder: Path, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    command = ["git", "-C", str(folder), *arguments]
    return subprocess.run(command, env={**os.environ, **variables}, capture_output=True, text=True, check=False)


def commit_files(folder: Path, files: Iterable[Path], message: str) -> str:
    """Commit files without changing branch or index, and return the commit."""
    with tempfile.TemporaryDirectory(prefix="metalswarm-") as temporary:
        index = {"GIT_INDEX_FILE": f"{temporary}/index"}
        must_git(folder, "read-tree", "HEAD", **index)
        must_git(folder, "add", "--", *map(str, files), **index)
        tree = must_git(folder, "write-tree", **index)
    return must_git(folder, *AS_CI, "commit-tree", tree, "-p", "HEAD", "-m", message)


def add_git_setting(name: str, value: str) -> None:
    """Give a setting to each git that this process starts. Unlike an argument, it is in no process list."""
    number = int(os.environ.get("GIT_CONFIG_COUNT") or 0)
    os.environ |= {
        "GIT_CONFIG_COUNT": str(number + 1),
        f"GIT_CONFIG_KEY_{number}": name,
        f"GIT_CONFIG_VALUE_{number}": value,
    }


@contextmanager
def worktree(folder: Path, commit: str) -> Iterator[Path]:
    """Check out a commit beside the project, and give the project's folder there.

    :param folder: of the project. Its Python environment and data are used there too.
    """
    with tempfile.TemporaryDirectory(prefix="metalswarm-") as temporary:
        git(folder, "worktree", "add", "--quiet", "--detach", temporary, commit)
        try:
            there = Path(temporary, git(folder, "rev-parse", "--show-prefix"))
            for name in (".venv", ".metalswarm"):
                there.joinpath(name).symlink_to(folder / name)
            yield there
        finally:
            git(folder, "worktree", "remove", "--force", temporary)
