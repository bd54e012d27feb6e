"""Files on this workstation: writing without half a file, checks of folders, and the lock of an update."""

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

_EFFECTIVE = os.access in os.supports_effective_ids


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


def write_file(path: Path, text: str, *, mode: int = 0o666, flush: bool = False) -> None:
    """Write a file atomically. An existing one keeps its mode.

    :param flush: the text is on the disk before it replaces the old one.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = draft_of(path)
    try:
        with open(draft, "w", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, mode)) as file:
            file.write(text)
            if flush:
                file.flush()
                os.fsync(file.fileno())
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
