"""The files of a build. Docker gets a copy with exactly what the digest covers."""

from __future__ import annotations

import hashlib
import json
import os
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from metalswarm.compose.builds.checkout import Checkout, read_checkout
from metalswarm.compose.builds.ignore import IgnoreRules


@dataclass(frozen=True)
class BuildContext:
    """A directory without its ignored files. Times, owners, the umask and empty directories are not in the digest.

    :ivar files: regular files and symbolic links, relative to the directory.
    """

    directory: Path
    digest: str
    files: Sequence[str] = field(repr=False)
    directories: Sequence[str] = field(repr=False)
    checkout: Checkout = field(repr=False)

    @classmethod
    def read(cls, directory: Path, rules: IgnoreRules) -> BuildContext:
        """Read all files.

        :raises OSError: one cannot be read.
        """
        paths = sorted(_walk(directory, "", rules))
        files = [path for path in paths if not path.endswith("/")]
        directories = [path for path in paths if path.endswith("/")]
        checkout = read_checkout(directory)
        return cls(directory, _digest(directory, files, checkout), files, directories, checkout)

    @property
    def uncommitted(self) -> list[str]:
        """Paths in the context that git ignores."""
        parents = {str(parent) for path in self.files for parent in PurePosixPath(path).parents}
        return sorted(self.checkout.ignored & {*self.files, *parents})

    def copy_to(self, target: Path) -> None:
        """Copy the files, with the modes and line ends that every clone agrees on.

        :raises OSError: also if the files have changed since they were read.
        """
        for path in ("", *self.directories, *map(os.path.dirname, self.files)):
            (target / path).mkdir(parents=True, exist_ok=True)
        for directory, _, _ in os.walk(target):
            os.chmod(directory, 0o755)  # noqa: S103  (its mode in the image)
        for path in self.files:
            self._copy_file(path, target / path)
        if _digest(target, self.files, Checkout()) != self.digest:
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
    for entry in list(os.scandir(top / prefix)):
        path = prefix + entry.name
        if entry.is_dir(follow_symlinks=False):
            if not rules.excludes(path):
                yield f"{path}/"
            if not rules.excludes_all_below(path):
                yield from _walk(top, f"{path}/", rules)
        elif (entry.is_symlink() or entry.is_file()) and not rules.excludes(path):
            yield path


def _digest(directory: Path, files: Sequence[str], checkout: Checkout) -> str:
    listing = [(path, _describe(directory, path, checkout)) for path in files]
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
