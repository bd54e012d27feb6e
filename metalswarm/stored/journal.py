"""Journal of a run's changes. After a kill the state lacks them, because the engine writes it at the end of a run.

Each run that writes begins with a line that has only the format. Versions that know no formats skip that line.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import IO, Any, Literal

from metalswarm.errors import SettingsError
from metalswarm.local.local_files import is_locked, needed, reason
from metalswarm.paths import path_exists
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.data_directory import refuse_newer_data, write_format
from metalswarm.stored.formats import FORMAT, FORMAT_KEY, refuse_newer_format
from metalswarm.stored.migrations.lines import change_to_format_2
from metalswarm.wait import Pending, Run, wait_until

_END_SECONDS = 150.0
_HEADER = json.dumps({FORMAT_KEY: FORMAT}) + "\n"

Operation = Literal["create", "update", "delete"]


@dataclass(frozen=True)
class UnsavedChange:
    """Last operation of a killed run on a resource.

    :ivar id: id of the resource. It consists of names and the incarnation, so the next run gives the same id.
    :ivar provider: class of its provider, as `module:name`.
    :ivar ended: False if the run was killed during the operation.
    :ivar props: outputs of the resource. If a create or update has not ended, its inputs, and the old outputs.
    :ivar sealed: all of `props`, encrypted, in a stack with secret settings. `props` then has only names.
    """

    id: str
    provider: str
    operation: Operation
    ended: bool
    props: Mapping[str, Any]
    sealed: str = ""

    @property
    def host(self) -> str:
        """Name of the host; empty for a resource of a cluster."""
        return str(self.props.get("host", ""))

    @property
    def kind(self) -> str:
        """Type of the resource."""
        return self.provider.rpartition(":")[2].removesuffix("Provider")


def read_journal(data: DataFolder) -> dict[str, UnsavedChange]:
    """Return the changes of killed runs by the resource's id, the oldest first. Empty while an update runs.

    :raises SettingsError: the journal exists, but this user cannot read it.
    :raises PlanRefused: the journal or the data directory has a newer format.
    """
    refuse_newer_data(data)
    try:
        if is_locked(data.lock) or not path_exists(data.journal):
            return {}
        with data.journal.open(encoding="utf-8") as file:
            return _read_changes(file)
    except PermissionError as error:
        raise SettingsError([reason(error, data.journal)], next_step=needed(data.journal.parent)) from None


def await_end(data: DataFolder, run: Run) -> None:
    """Wait until no process of an earlier update changes hosts, so that :func:`read_journal` has all its changes.

    A process ends seconds after its engine was killed. After a power cut, an NFS server usually keeps locks for 90 s.

    :raises ClusterError: an update still runs.
    """
    wait_until(
        "the update before this one has ended",
        lambda: Pending("its process still changes hosts") if is_locked(data.lock) else True,
        deadline=run.deadline(_END_SECONDS),
        next_step="look for it on the other machines that update this stack. When it has ended, run the same command "
        "again",
    )


def open_journal(data: DataFolder) -> IO[str]:
    """Open the journal before a run's first change. The data directory has the present format from then on."""
    write_format(data)
    data.journal.parent.mkdir(parents=True, exist_ok=True)
    data.journal.touch(mode=0o600)
    journal = data.journal.open("a+", encoding="utf-8")
    journal.write(f"\n{_HEADER}")  # a killed run may have left half a line
    return journal


def append_change(journal: IO[str], change: UnsavedChange) -> None:
    journal.write(_line(change))
    journal.flush()


def keep_changes(journal: IO[str], is_kept: Callable[[UnsavedChange], bool]) -> None:
    """Remove the other changes from the journal, and delete it if none is left."""
    journal.seek(0)
    path, kept = Path(journal.name), [*filter(is_kept, _read_changes(journal).values())]
    if kept:
        path.write_text(_HEADER + "".join(map(_line, kept)), encoding="utf-8")
    else:
        path.unlink(missing_ok=True)


def _line(change: UnsavedChange) -> str:
    return json.dumps(asdict(change)) + "\n"


def _read_changes(journal: IO[str]) -> dict[str, UnsavedChange]:
    """Return the last change of each resource."""
    changes: dict[str, UnsavedChange] = {}
    for line in journal:
        try:
            fields = json.loads(line)
        except ValueError:
            continue  # a kill can cut a line short
        if isinstance(number := fields.get(FORMAT_KEY), int):
            refuse_newer_format(f"the journal {journal.name}", number)
        elif change := change_to_format_2(fields):
            changes.pop(change["id"], None)
            changes[change["id"]] = UnsavedChange(**change)
    return changes
