"""Checks of a stack's data directory as a whole: its place, its permissions and its format."""

import os
import shlex
from pathlib import Path

from metalswarm.errors import SettingsError
from metalswarm.local.local_files import check_folder, is_locked, needed, reason, write_file
from metalswarm.paths import path_exists
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.formats import FORMAT, LAST_UNNUMBERED, refuse_newer_format

# Copies the arguments into the directory $0. The `cp` of macOS has neither `--update` nor `--parents`.
_COPY_NEWER = (
    'for f; do if [ ! -e "$0/$f" ] || [ "$f" -nt "$0/$f" ]; then mkdir -p "$0/${f%/*}"; cp -p "$f" "$0/$f"; fi; done'
)


def check_data(data: DataFolder, root: Path) -> None:
    """Check that the data of a stack is in its folder and can be written; see :func:`check_folder`.

    :param root: the project's folder.
    """
    if not _is_usual(data, root):
        # A link to a missing share leads nowhere.
        if not os.path.exists(data.path):
            # A folder below the mount point of a missing share would hide the data on the share.
            raise SettingsError(
                [f"folder = {data.path}: is missing; allowed: an existing directory"],
                next_step="if it is on a share, mount that. "
                f"Otherwise `mkdir -p {shlex.quote(str(data.path))}` creates it",
            )
        check_folder(data.path, "the data of updates", files=False)
    if left := left_behind(data, root):
        raise left
    for path in (data.records, data.bmc_passwords):
        check_folder(path, "the host records")
    check_folder(data.journal.parent, "the journal of updates")
    check_folder(data.updates, "the logs of updates")
    refuse_newer_data(data)


def refuse_newer_data(data: DataFolder) -> None:
    """Refuse a data directory in which a version with a newer format has written this stack's files.

    :raises PlanRefused: one has.
    :raises SettingsError: the file with the format cannot be read.
    """
    refuse_newer_format(f"the data directory {data.path}", _read_format(data))


def write_format(data: DataFolder) -> None:
    """Note that the stack's files may have the present format from now on. The number never falls."""
    if _read_format(data) < FORMAT:
        write_file(data.format_file, f"{FORMAT}\n")


def _read_format(data: DataFolder) -> int:
    path = data.format_file
    # Also true in a forbidden directory. Its other files cannot be read either, and their readers report that.
    if not os.path.exists(path):
        return LAST_UNNUMBERED
    try:
        return int(path.read_text(encoding="utf-8"))
    except OSError as error:
        raise SettingsError([reason(error, path)], next_step=needed(path.parent)) from None
    except ValueError:
        raise SettingsError(
            [f"{path}: is damaged; allowed: the number of a format"],
            next_step=f"if no newer version of Metalswarm uses this directory, delete {path}",
        ) from None


def left_behind(data: DataFolder, root: Path) -> SettingsError | None:
    """Return the error for data from before the setting `folder`; None without any.

    :param root: as for :func:`check_data`.
    """
    before = DataFolder.of(root, data.owner)
    left = [path for path in (before.records, before.backups, before.journal) if path_exists(path)]
    if _is_usual(data, root) or not left:
        return None
    names = [_below(path, before) for path in left]
    return SettingsError(
        [f"folder = {data.path}: data of earlier updates is still in {before.path}: {', '.join(names)}"],
        next_step=(
            "wait until the update ends that runs here, then run the same command again"
            if is_locked(before.lock)
            else f"`{_move(before, data)}` moves it"
        ),
    )


def _is_usual(data: DataFolder, root: Path) -> bool:
    # The usual folder may be a link, for example to a share.
    return data.path.resolve() == DataFolder.of(root, data.owner).path.resolve()


def _move(before: DataFolder, after: DataFolder) -> str:
    """Return the command that moves a stack's data. Of two host records, the newer one stays."""
    old, new = shlex.quote(str(before.path)), shlex.quote(str(after.path))
    steps = [f"cd {old}"]
    folders = [_below(path, before) for path in (before.records, before.backups) if path_exists(path)]
    if folders:
        steps.append(f"find {' '.join(folders)} -type f -exec sh -ec '{_COPY_NEWER}' {new} {{}} +")
    journals = [_below(before.journal, before)] if path_exists(before.journal) else []
    for journal in journals:
        if path_exists(after.journal):
            # The last line for a resource counts, and the journal in the new folder is younger.
            steps.append(f"(echo && cat {new}/{journal}) >>{journal}")
        folder = f"{new}/{_below(before.journal.parent, before)}"
        steps.append(f"mkdir -p {folder} && cp {journal} {folder}")
    steps.append(f"rm -r {' '.join(folders + journals)}")
    return f"({' && '.join(steps)})"


def _below(path: Path, data: DataFolder) -> str:
    return shlex.quote(str(path.relative_to(data.path)))
