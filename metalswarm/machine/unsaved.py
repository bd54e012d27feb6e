"""Changes of killed runs. The state does not show them, because the engine writes it at the end of a run."""

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import IO, Any, Literal

from metalswarm.cluster.fleet_plan import is_dropped
from metalswarm.errors import HostError, SettingsError
from metalswarm.local.local_files import is_locked, needed, reason
from metalswarm.machine.records import Entry, HostRecords
from metalswarm.machine.spec import MachineSpec, generation_of
from metalswarm.paths import path_exists
from metalswarm.settings.data_folder import DataFolder
from metalswarm.settings.spec import Fleet
from metalswarm.wait import Pending, Run, wait_until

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


def read_unsaved(data: DataFolder) -> dict[str, UnsavedChange]:
    """Return the changes of killed runs by the resource's id, the oldest first. Empty while an update runs.

    :raises SettingsError: the journal exists, but this user cannot read it.
    """
    try:
        if is_locked(data.lock) or not path_exists(data.journal):
            return {}
        with data.journal.open(encoding="utf-8") as file:
            return read_lines(file)
    except PermissionError as error:
        raise SettingsError([reason(error, data.journal)], next_step=needed(data.journal.parent)) from None


def await_end(data: DataFolder, run: Run) -> None:
    """Wait until no process of an earlier update changes hosts, so that :func:`read_unsaved` has all its changes.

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


def read_lines(file: IO[str]) -> dict[str, UnsavedChange]:
    """Return the last change of each resource in an open file."""
    found: dict[str, UnsavedChange] = {}
    for line in file:
        try:
            read = json.loads(line)
        except ValueError:
            continue  # a kill can cut a line short
        if "id" in read:  # release 4067d1b wrote only names of hosts
            found.pop(read["id"], None)
            found[read["id"]] = UnsavedChange(**read)
    return found


_END_SECONDS = 150.0

# Without outputs nothing can be released, and a command that has not ended has nothing to undo.
_NEED_OUTPUTS = ("Hook", "HostReady")


def find_leftovers(fleet: Fleet | None, changes: Collection[UnsavedChange], host: str) -> list[UnsavedChange]:
    """Return the resources that killed runs have created and the settings do not want. The last one comes first.

    :param fleet: None if the whole stack is destroyed.
    """
    made = [
        change
        for change in changes
        if change.host == host and (change.operation == "create" or (change.operation == "delete" and not change.ended))
    ]
    ended = [change.id for change in made if not _is_wanted(fleet, change)]
    return [
        change
        for change in reversed(made)
        if (change.ended or change.operation == "delete" or change.kind not in _NEED_OUTPUTS)
        # The id of a resource begins with the id of the one below.
        and any(change.id == id_ or change.id.startswith(f"{id_}/") for id_ in ended)
    ]


def begun_generation(leftovers: Collection[UnsavedChange], known: Entry | None) -> int:
    """Return the unwanted generation whose installation has erased the disks of a host; 0 for none.

    :param leftovers: result of :func:`find_leftovers` for the host.
    :param known: its host record.
    """
    begun = [change.id.partition("/")[2] for change in leftovers if change.kind == "BootDevice"]
    return generation_of(known.armed) if known and known.started and known.armed in begun else 0


def find_erased(fleet: Fleet, changes: Collection[UnsavedChange], records: HostRecords) -> dict[str, int]:
    """Return the hosts whose reinstallation the settings take back too late, with the generation that has begun.

    An update refuses them. Hosts on hold and unreadable records are left out.
    """
    found = {}
    for host in sorted({change.host for change in changes if change.kind == "BootDevice"} & fleet.hosts.keys()):
        with suppress(HostError):
            generation = begun_generation(find_leftovers(fleet, changes, host), records.read(host))
            facts = fleet.facts(host)
            if generation > MachineSpec.of(fleet, host).generation and not (facts and facts.hold):
                found[host] = generation
    return found


def continue_installation(host: str, generation: int) -> str:
    """Return the advice about a host that :func:`find_erased` returns."""
    return (
        f"set `hosts.{host}.generation: {generation}` in the stack file. The installation then continues and erases "
        "the disks"
    )


def _is_wanted(fleet: Fleet | None, change: UnsavedChange) -> bool:
    spec = fleet.hosts.get(change.host) if fleet else None
    if fleet is None or spec is None:
        return False
    if change.kind == "BootDevice":
        return change.id == f"{change.host}/{MachineSpec.of(fleet, change.host).incarnation}"
    if change.kind == "Hook":
        return change.props["hook"] in spec.hooks
    cluster = change.props.get("authority", change.props.get("cluster", spec.cluster or ""))
    if cluster != (spec.cluster or ""):
        return False
    return change.kind == "ConsulMember" or not is_dropped(fleet, spec, change.kind)
