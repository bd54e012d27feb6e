"""Facts from git about the files of a directory, so that clones with other settings get the same image."""

import os
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path, PurePath

from metalswarm.paths import path_exists

_SECONDS = 120


class GitFailed(Exception):
    """Git cannot tell which files of a repository it ignores."""


@dataclass(frozen=True)
class Checkout:
    """Paths below a directory. Outside of a repository, there are none.

    :ivar converted: files that have CRLF only in this clone, as with `core.autocrlf`.
    :ivar executable: the committed flag of each file, if this file system does not keep it.
    :ivar ignored: files and directories that other clones lack.
    :ivar tracked: files that other clones have.
    """

    converted: frozenset[str] = frozenset()
    executable: Mapping[str, bool] = field(default_factory=dict)
    ignored: frozenset[str] = frozenset()
    tracked: frozenset[str] = frozenset()


def read_checkout(directory: Path) -> Checkout:
    converted, executable = set(), {}
    for line in _git(directory, "ls-files", "-z", "--stage", "--eol", "--recurse-submodules"):
        staged, line_ends, path = line.split("\t", 2)
        executable[path] = staged.startswith("100755")
        if line_ends.split()[:2] == ["i/lf", "w/crlf"] and "eol=crlf" not in line_ends:
            converted.add(path)
    tracked = frozenset(executable)
    # A context that is ignored as a whole, such as a directory of generated files, was chosen on purpose.
    if not tracked and _git(directory, "check-ignore", "-z", "--stdin", given=b".\0"):
        return Checkout()
    if _git(directory, "config", "-z", "--bool", "core.fileMode") != ["false"]:
        executable = {}
    folders = {str(parent) for path in {*map(os.path.dirname, tracked)} for parent in PurePath(path, "file").parents}
    submodules = [f"{folder}/" for folder in folders - {"."} if path_exists(directory / folder / ".git")]
    others = ("ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory")
    ignored = (top + path.rstrip("/") for top in ("", *submodules) for path in _git(directory / top, *others))
    return Checkout(frozenset(converted), executable, frozenset(ignored), tracked)


def _git(directory: Path, *arguments: str, given: bytes = b"") -> list[str]:
    if not shutil.which("git"):
        if any(path_exists(above / ".git") for above in (directory, *directory.parents)):
            raise GitFailed("git is not installed")
        return []
    done = subprocess.run(
        ["git", *arguments],
        cwd=directory,
        env=os.environ | {"LC_ALL": "C"},
        input=given,
        capture_output=True,
        timeout=_SECONDS,
        check=False,
    )
    if done.returncode > 1 and b"not a git repository" not in done.stderr:
        raise GitFailed(os.fsdecode(done.stderr).partition("\n")[0])
    return os.fsdecode(done.stdout).split("\0")[:-1]
