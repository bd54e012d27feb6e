"""Files on this workstation: writing without half a file, checks of the data folder, and the lock of an update."""

import fcntl
import os
import shlex
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from textwrap import indent

import yaml

from metalswarm.errors import SettingsError
from metalswarm.paths import is_dir, is_file, path_exists
from metalswarm.settings.data_folder import DataFolder

_EFFECTIVE = os.access in os.supports_effective_ids
# Copies the arguments into the directory $0. The `cp` of macOS has neither `--update` nor `--parents`.
_COPY_NEWER = (
    'for f; do if [ ! -e "$0/$f" ] || [ "$f" -nt "$0/$f" ]; then mkdir -p "$0/${f%/*}"; cp -p "$f" "$0/$f"; fi; done'
)


def reason(error: OSError, path: Path) -> str:
    """Return the system's message with the path of the wanted file, not of a temporary one."""
    return f"{path}: {error.strerror or error}"


def is_locked(path: Path) -> bool:
    """Return True if a living process holds the lock of a file. The kernel releases the lock of one that has ended."""
    try:
        with path.open("rb") as held:
            fcntl.flock(held, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except FileNotFoundError, NotADirectoryError:
        pass
    return False


def needed(folder: Path, *, files: bool = True) -> str:
    """Return the command after which this user can read and write a folder. It may not exist yet.

    :param files: the command also changes all files. False for a folder that may have those of other programs.
    """
    user, shown = os.geteuid(), shlex.quote(str(folder))
    all_files = "-R " if files else ""
    make = "" if os.path.isdir(folder) else f"sudo mkdir -p {shown} && "
    return (
        f"`{make}sudo chown {all_files}{user} {shown} && chmod {all_files}u+rwX {shown}` gives it to you (uid {user}). "
        "Often another user, or root, ran a command here before"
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
    for path in (data.records, data.records / "bmc"):
        check_folder(path, "the host records")
    check_folder(data.journal.parent, "the journal of updates")
    check_folder(data.updates, "the logs of updates")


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


def check_folder(folder: Path, purpose: str, *, files: bool = True) -> None:
    """Check that files can be written to a folder, before any host is contacted. Creates nothing.

    :param purpose: kind of the files, for the error.
    :param files: as for :func:`needed`.
    :raises SettingsError: the folder, or a parent that exists, is not writable.
    """
    existing = next(each for each in (folder, *folder.absolute().parents) if os.path.lexists(each))
    if not is_dir(existing):
        file = shlex.quote(str(existing))
        raise SettingsError(
            [f"{existing}: is not a directory; allowed: a directory, or no file at all"],
            next_step=f"`mv {file} {file}.old`",
        )
    if not os.access(existing, os.R_OK | os.W_OK | os.X_OK, effective_ids=_EFFECTIVE):
        raise SettingsError(
            [f"{existing}: cannot be read and written; allowed: a writable directory for {purpose}"],
            next_step=needed(folder, files=files),
        )


def draft_of(path: Path) -> Path:
    """Return the temporary file beside `path` that :func:`write_file` uses."""
    return path.with_name(f".{path.name}.{os.getpid()}.new")


def write_file(path: Path, text: str) -> None:
    """Write a file atomically. An existing one keeps its mode."""
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = draft_of(path)
    try:
        draft.write_text(text, encoding="utf-8")
        if path_exists(path):
            draft.chmod(path.stat().st_mode & 0o777)
        draft.replace(path)
    finally:
        draft.unlink(missing_ok=True)


def refuse_existing(*paths: Path, next_step: str = "choose another name with --stack; or rename the file") -> None:
    """Check that none of the files exists. A stack file without settings is no obstacle: `pulumi stack init` made it.

    :raises SettingsError: one does.
    """
    found = [
        f"{path}: exists already; allowed: a new file"
        for path in paths
        if os.path.lexists(path) and _written_by_pulumi(path) is None
    ]
    if found:
        raise SettingsError(found, next_step=next_step)


def _written_by_pulumi(path: Path) -> str | None:
    """Return what a stack file without settings adds to a new one: first secrets below `config`, then other keys.

    None for another file.
    """
    if not is_file(path):
        return None
    text = path.read_text(encoding="utf-8", errors="replace")
    try:
        root = yaml.compose(text, yaml.SafeLoader) or yaml.MappingNode("tag:yaml.org,2002:map", [])
    except yaml.YAMLError:
        return None
    keys = ("config", "encryptionsalt", "encryptedkey", "secretsprovider")
    if not isinstance(root, yaml.MappingNode) or any(key.value not in keys for key, _ in root.value):
        return None
    config = [pair for key, value in root.value if key.value == "config" for pair in value.value]
    if any(key.value in ("fleet", "metalswarm:fleet") and value.value for key, value in config):
        return None
    secrets = _yaml(pair for pair in config if pair[0].value not in ("fleet", "metalswarm:fleet"))
    comments = [f"{line.strip()}\n" for line in text.splitlines() if line.lstrip().startswith("#")]
    return indent(secrets, "  ") + "".join(comments) + _yaml(pair for pair in root.value if pair[0].value != "config")


def _yaml(pairs: Iterable[tuple[yaml.Node, yaml.Node]]) -> str:
    """Return the text of a map's entries, in which each value keeps its form."""
    entries = list(pairs)
    node = yaml.MappingNode("tag:yaml.org,2002:map", entries, flow_style=False)
    return str(yaml.serialize(node, Dumper=yaml.SafeDumper, width=10**6)) if entries else ""


def create_files(texts: Mapping[Path, str]) -> None:
    """Create all files or none. A stack file keeps its secrets, and what Pulumi needs to decrypt them.

    Scripts become executable.

    :raises SettingsError: a file exists.
    """
    refuse_existing(*texts)
    before = {path: path.read_text(encoding="utf-8") for path in texts if path_exists(path)}
    kept = {path: _written_by_pulumi(path) or "" for path in texts}
    created: list[Path] = []
    try:
        for path, text in texts.items():
            created.append(path)
            write_file(path, text + kept[path])
            if text.startswith("#!"):
                path.chmod(0o755)
    except BaseException:
        for path in created:
            with suppress(OSError):
                if path in before:
                    write_file(path, before[path])
                else:
                    path.unlink()
        raise
