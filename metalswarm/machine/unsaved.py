"""Resources and installations that a killed run has left, and that the settings no longer want."""

from collections.abc import Collection
from contextlib import suppress

from metalswarm.cluster.fleet_plan import is_dropped
from metalswarm.errors import HostError
from metalswarm.machine.spec import MachineSpec, generation_of
from metalswarm.settings.spec import Fleet
from metalswarm.stored.host_records import HostRecord, HostRecords
from metalswarm.stored.journal import UnsavedChange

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


def begun_generation(leftovers: Collection[UnsavedChange], known: HostRecord | None) -> int:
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
