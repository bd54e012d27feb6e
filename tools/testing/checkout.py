"""The code under test, as git knows it."""

from __future__ import annotations

import hashlib
import shutil
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

_RECENT = 3 * 3600
"""Seconds before the newest commit in which a change counts as part of it."""
_WITHOUT_RECORDS = (":!tests/durations.json", ":!tests/passed.json")
"""Pathspecs that leave out the files which a run writes itself."""


def changed_files(root: Path) -> list[str]:
    """List the files of the newest commit and of those shortly before it."""
    newest = int(_git(root, "log", "-1", "--format=%ct") or 0)
    return _git(root, "log", f"--since={newest - _RECENT}", "--name-only", "--format=").split()


def commit_day(root: Path) -> str:
    return _git(root, "log", "-1", "--format=%cs")


def fingerprint(root: Path) -> str:
    """Identify the commit together with uncommitted changes; empty outside a repository."""
    if not (head := _git(root, "rev-parse", "--verify", "--quiet", "HEAD")):
        return ""
    digest = hashlib.sha256(_git(root, "diff", "--binary", "HEAD", "--", *_WITHOUT_RECORDS).encode())
    digest.update(_git(root, "ls-files", "--stage", "Pulumi.dev.yaml").encode())  # tests read it from the index
    for name in _git(root, "ls-files", "-z", "--others", "--exclude-standard", "--", *_WITHOUT_RECORDS).split("\0"):
        if (root / name).is_file():
            digest.update(name.encode() + (root / name).read_bytes())
    return f"{head[:12]}-{digest.hexdigest()[:12]}"


def content_digest(root: Path, paths: Sequence[str]) -> str:
    """Digest the files at and below the paths, committed or not, unless git ignores them; empty without any file."""
    listed = _git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *paths, *_WITHOUT_RECORDS)
    names = sorted({name for name in listed.split("\0") if (root / name).is_file()})
    digest = hashlib.sha256()
    for name in names:
        digest.update(name.encode() + b"\0" + hashlib.sha256((root / name).read_bytes()).digest())
    return digest.hexdigest()[:16] if names else ""


def written_within(root: Path, seconds: float) -> list[str]:
    """List the tracked files that were written in the last seconds, even if they have their old content again."""
    now = time.time()
    names = _git(root, "ls-files", "-z", "--", *_WITHOUT_RECORDS).split("\0")
    return [name for name in names if (root / name).is_file() and now - seconds <= (root / name).stat().st_mtime <= now]


def _git(root: Path, *arguments: str) -> str:
    if not shutil.which("git"):
        return ""
    # Root in a container may ask about another user's checkout.
    command = ["git", "-c", f"safe.directory={root}", *arguments]
    # In a session of its own, because the empty output after Ctrl-C would look like other code.
    done = subprocess.run(command, cwd=root, capture_output=True, errors="replace", check=False, start_new_session=True)
    return done.stdout.strip()
