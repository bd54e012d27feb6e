"""The files of a build. Docker gets a copy with exactly what the digest covers."""

import hashlib
import json
import os
import shutil
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from metalswarm.compose.builds.checkout import Checkout, read_checkout
from metalswarm.compose.builds.ignore import IgnoreRules
from metalswarm.compose.builds.withholding import Withheld, withhold

_DEEPEST = 400


class TooDeep(Exception):
    """A context has more levels of directories than Python can copy and remove."""


@dataclass(frozen=True)
class BuildContext:
    """A directory without its ignored files. Times, owners and the umask are not in the digest.

    All paths are relative to the directory, and those of directories end with a slash.

    :ivar files: regular files and symbolic links.
    :ivar empty: directories without content.
    :ivar withheld: what is left out only because it may have secrets.
    :ivar rules: path of its .dockerignore, relative to the project's directory.
    """

    directory: Path
    digest: str
    files: Sequence[str] = field(repr=False)
    empty: Sequence[str] = field(repr=False)
    withheld: Sequence[Withheld]
    checkout: Checkout = field(repr=False)
    rules: str = ".dockerignore"

    @classmethod
    def read(
        cls,
        directory: Path,
        rules: IgnoreRules,
        *,
        secret: Collection[str] = (),
        transient: Collection[str] = (),
    ) -> BuildContext:
        """Read all files.

        :param secret: files that the build gets only if a rule asks for them.
        :param transient: directories that Metalswarm creates, and that the build gets only if they have content.
        :raises OSError: a file cannot be read.
        """
        paths = sorted(path for path in _walk(directory, "", rules) if path not in transient)
        checkout = read_checkout(directory)
        paths, withheld = withhold(directory, paths, rules, checkout, secret)
        files = [path for path in paths if not path.endswith("/")]
        empty = sorted({*paths} - {*files} - {f"{parent}/" for parent in _parents(paths)})
        return cls(directory, _digest(directory, files, empty, checkout), files, empty, withheld, checkout)

    @property
    def uncommitted(self) -> list[str]:
        """Empty directories in the context that git does not know."""
        committed = {f"{parent}/" for parent in _parents(self.checkout.tracked)}
        return sorted({*self.empty} - committed) if self.checkout.tracked else []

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
        if _digest(target, self.files, self.empty, Checkout()) != self.digest:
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
