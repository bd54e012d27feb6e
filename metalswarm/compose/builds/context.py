"""The files of a build. Docker gets a copy with exactly what the digest covers."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from metalswarm.compose.builds.checkout import Checkout, read_checkout
from metalswarm.compose.builds.ignore import IgnoreRules

_DEEPEST = 400
_LIKELY_SECRET = re.compile(r"\.env(\.(?!.*(example|sample|template|dist)$).+)?|\.npmrc|\.netrc|\.pypirc")


class TooDeep(Exception):
    """A context has more levels of directories than Python can copy and remove."""


@dataclass(frozen=True)
class BuildContext:
    """A directory without its ignored files. Times, owners and the umask are not in the digest.

    All paths are relative to the directory, and those of directories end with a slash.

    :ivar files: regular files and symbolic links.
    :ivar empty: directories without content.
    :ivar withheld: files that are left out only because they have secrets.
    :ivar suspect: files that the build gets without a rule for them, although their names suggest secrets.
    :ivar inherited: what is treated as in release 0.5, so that the digest stays: files with secrets that the build
        still gets, and empty directories that are not in the digest.
    """

    directory: Path
    digest: str
    files: Sequence[str] = field(repr=False)
    empty: Sequence[str] = field(repr=False)
    withheld: Sequence[str]
    suspect: Sequence[str]
    inherited: Sequence[str]
    checkout: Checkout = field(repr=False)

    @classmethod
    def read(
        cls,
        directory: Path,
        rules: IgnoreRules,
        *,
        secret: Collection[str] = (),
        transient: Collection[str] = (),
        inherits: Callable[[str], bool] = lambda path: False,
    ) -> BuildContext:
        """Read all files.

        :param secret: files that the build gets only if a rule asks for them.
        :param transient: directories that Metalswarm creates, and that the build gets only if they have content.
        :param inherits: says whether a path is treated as in release 0.5.
        :raises OSError: a file cannot be read.
        """
        paths = sorted(path for path in _walk(directory, "", rules) if path not in transient)
        unasked = [path for path in paths if path in secret and not rules.asks_for(path)]
        withheld = [path for path in unasked if not inherits(path)]
        paths = [path for path in paths if path not in withheld]
        files = [path for path in paths if not path.endswith("/")]
        empty = sorted({*paths} - {*files} - {f"{parent}/" for parent in _parents(paths)})
        inherited = [*filter(inherits, [*unasked, *empty])]
        suspect = [path for path in files if _looks_secret(path) and path not in secret and not rules.asks_for(path)]
        checkout = read_checkout(directory)
        digest = _digest(directory, files, {*empty} - {*inherited}, checkout)
        return cls(directory, digest, files, empty, withheld, suspect, inherited, checkout)

    @property
    def uncommitted(self) -> list[str]:
        """Paths in the context that git ignores, and empty directories that git does not know."""
        files = {*self.files} - {*self.inherited}
        ignored = self.checkout.ignored & {*files, *_parents(files)}
        committed = {f"{parent}/" for parent in _parents(self.checkout.tracked)}
        untracked = {*self.empty} - {*self.inherited} - committed if self.checkout.tracked else set()
        return sorted({*ignored, *untracked})

    def with_content(self, paths: Sequence[str]) -> list[str]:
        """Return the paths that are neither directories nor empty files."""
        return [path for path in paths if not path.endswith("/") and (self.directory / path).lstat().st_size]

    def copy_to(self, target: Path) -> None:
        """Copy the files, with the modes and line ends that every clone agrees on.

        :raises OSError: also if the files have changed since they were read.
        """
        for path in ("", *self.empty, *map(os.path.dirname, self.files)):
            (target / path).mkdir(parents=True, exist_ok=True)
        for directory, _, _ in os.walk(target):
            os.chmod(directory, 0o755)  # noqa: S103  (its mode in the image)
        for path in self.files:
            self._copy_file(path, target / path)
        if _digest(target, self.files, {*self.empty} - {*self.inherited}, Checkout()) != self.digest:
            raise OSError(f"the files in {self.directory} have changed during this run")

    def _copy_file(self, path: str, copy: Path) -> None:
        file = self.directory / path
        shutil.copyfile(file, copy, follow_symlinks=False)
        if file.is_symlink():
            return
        if path in self.checkout.converted:
            copy.write_bytes(_with_lf(file))
        copy.chmod(_mode(self.directory, path, self.checkout))
        # BuildKit sends its engine only the files whose time or size differs from the last build.
        changed = file.stat().st_ctime_ns
        os.utime(copy, ns=(changed, changed))


def _walk(top: Path, prefix: str, rules: IgnoreRules) -> Iterator[str]:
    """Yield the included paths. Directories end with a slash. Sockets and pipes are left out."""
    if prefix.count("/") > _DEEPEST:
        raise TooDeep(f"{prefix.partition('/')[0]} has more than {_DEEPEST} levels of directories")
    for entry in list(os.scandir(top / prefix)):
        path = prefix + entry.name
        if entry.is_dir(follow_symlinks=False):
            if not rules.excludes(path):
                yield f"{path}/"
            if not rules.excludes_all_below(path):
                yield from _walk(top, f"{path}/", rules)
        elif (entry.is_symlink() or entry.is_file()) and not rules.excludes(path):
            yield path


def _looks_secret(path: str) -> bool:
    return bool(_LIKELY_SECRET.fullmatch(os.path.basename(path)))


def _parents(paths: Collection[str]) -> set[str]:
    directories = {os.path.dirname(path.rstrip("/")) for path in paths}
    return directories | {str(parent) for directory in directories for parent in PurePosixPath(directory).parents}


def _digest(directory: Path, files: Sequence[str], empty: Collection[str], checkout: Checkout) -> str:
    listing = [(path, _describe(directory, path, checkout)) for path in files]
    listing += [(path, "directory") for path in sorted(empty)]
    return hashlib.sha256(json.dumps(listing).encode()).hexdigest()


def _describe(directory: Path, path: str, checkout: Checkout) -> str:
    file = directory / path
    if file.is_symlink():
        return f"link {os.readlink(file)}"
    if path in checkout.converted:
        content = hashlib.sha256(_with_lf(file)).hexdigest()
    else:
        with file.open("rb") as opened:
            content = hashlib.file_digest(opened, "sha256").hexdigest()
    return f"{_mode(directory, path, checkout):o} {content}"


def _mode(directory: Path, path: str, checkout: Checkout) -> int:
    is_executable = checkout.executable.get(path, (directory / path).stat().st_mode & 0o100)
    return 0o755 if is_executable else 0o644


def _with_lf(file: Path) -> bytes:
    return file.read_bytes().replace(b"\r\n", b"\n")
