"""Lines of a preview about disks that are erased and systems that stay."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from metalswarm.actions import Step, Verb, on_hosts
from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.cluster.preview import names_in_short
from metalswarm.grouping import grouped
from metalswarm.machine.plan import DiskLoss, disk_loss, is_left_alone
from metalswarm.machine.spec import MachineSpec
from metalswarm.rollout.change import Change, Installed, Operation
from metalswarm.settings.sections.installation import BootMethod, InstallSpec
from metalswarm.settings.spec import Fleet, HostSpec
lazy from metalswarm.stored.host_records import HostRecord

# An installation restarts the host through its BMC.
_POWER = (Verb.POWER_ON, Verb.POWER_OFF)


class Erased(NamedTuple):
    """Hosts whose disks are erased.

    :ivar again: reinstalled.
    :ivar first: installed for the first time.
    :ivar repeated: their last installation is repeated.
    :ivar returned: reinstalled if their disk has a system of this stack with a lower generation. No record has it.
    """

    again: list[str]
    first: list[str]
    repeated: list[str]
    returned: list[str]


def erased_hosts(
    new: Fleet, changes: Collection[Change], installed: Mapping[str, Installed], leavers: Collection[str]
) -> Erased:
    """List the hosts whose disks may be erased.

    :param leavers: hosts that are reinstalled as they leave the stack.
    """
    given_up = {name for name, host in {**new.unmanaged, **new.hosts}.items() if host.blank or host.lost}
    # Nothing is known about the disks of another server.
    others = {change.host for change in changes if change.replaced} - given_up
    again = {change.host for change in changes if change.disks is DiskLoss.REINSTALL} - others
    again.update(leavers)
    unknown = others | {change.host for change in changes if change.disks is DiskLoss.FIRST}
    # With `--target`, the engine may leave out the settings.
    wanted = {name: host.generation for name, host in new.hosts.items()}
    returned = {name for name in unknown - given_up if wanted.get(name, 0) > 1}
    begun = {name: installed[name].begun for name in unfinished_hosts(changes, installed)}
    repeated = {name for name, generation in begun.items() if generation <= wanted.get(name, generation)}
    return Erased(sorted(again), sorted(unknown & given_up), sorted(repeated), sorted(returned))


def reinstalled_hosts(old: FleetPlan, new: FleetPlan) -> list[str]:
    """List the hosts whose system is installed again, as far as the settings tell."""
    before = old.fleet.hosts
    return [
        name
        for name, host in new.fleet.hosts.items()
        if name in before
        and not host.hold
        and disk_loss(before[name], host, installed=old.generations.get(name, before[name].generation))
        is DiskLoss.REINSTALL
    ]


def untouched_leavers(new: Fleet) -> set[str]:
    """Return the hosts in no pool that are on hold or lost. If they leave a pool, nothing is changed on them."""
    return {name for name in new.unmanaged if is_left_alone(new, name)}


def known_loss(record: HostRecord | None, wanted: MachineSpec) -> tuple[DiskLoss, int]:
    """Foresee the first boot of a host that the state does not know as installed.

    :param record: of this workstation about the host; None without one.
    :returns: what happens to its disks, and the generation of a system that stays; 0 for none.
    """
    if record is None or not record.installed:
        return DiskLoss.FIRST, 0
    if record.wipe or record.installed < wanted.generation:
        return DiskLoss.REINSTALL, 0
    return DiskLoss.NONE, record.installed


def unfinished_hosts(changes: Collection[Change], installed: Mapping[str, Installed]) -> set[str]:
    """Return the hosts that an earlier update has begun to install, and whose system was never ready."""
    # After a hold, a resource is updated that was never made.
    new = [change for change in changes if change.operation is not Operation.UPDATE or "pending" in change.keys]
    unready = {change.host for change in new if change.resource in ("Power", "HostReady")}
    unready -= {change.host for change in new if change.resource == "BootDevice"}
    return unready & {host for host, system in installed.items() if system.begun}


def describe_disks(
    new: Fleet,
    erased: Erased,
    changes: Collection[Change],
    installed: Mapping[str, Installed],
    killed: Collection[str] = (),
    claimed: Mapping[str, str] | None = None,
) -> Iterator[Step]:
    """Describe what happens to disks, erased ones first.

    :param killed: hosts whose installation a killed update may have begun or finished.
    :param claimed: for hosts that another stack has in a pool too, the name of its stack file.
    """
    wanted = {change.host: change.install for change in changes if change.install}
    begun = {name: installed[name].install for name in erased.repeated}
    yield from _reinstalls(erased.again, wanted, killed)
    claimed = claimed or {}
    yield from _first_installs([name for name in erased.first if name not in claimed], wanted)
    yield from _claimed_hosts(claimed, erased, wanted)
    yield from _repeated_installs(erased.repeated, begun)
    yield from _over_ssh(new, erased)
    yield from _from_media(new, erased)
    yield from _spared_disks({name: wanted.get(name) for name in (*erased.again, *erased.first)} | begun)
    for name in sorted(unfinished_hosts(changes, installed).difference(erased.repeated)):
        yield _abandoned_install(name, installed[name].begun, new.hosts[name].generation)
    yield from _unknown_servers(new, erased, changes)
    yield from _recognised_systems(changes)


def _reinstalls(
    names: Collection[str], installs: Mapping[str, InstallSpec | None], killed: Collection[str]
) -> Iterator[Step]:
    for install, hosts in _by_install(names, installs):
        what = f" with {install}; all data there" if install else ", all data"
        if certain := [host for host in hosts if host not in killed]:
            yield _line(certain, f"WILL BE REINSTALLED{what} is lost", will=[Verb.INSTALL], may=_POWER)
        if begun := [host for host in hosts if host in killed]:
            text = f"WILL BE REINSTALLED{what} is lost, unless the killed update has done so"
            yield _line(begun, text, may=[Verb.INSTALL, *_POWER])


def _first_installs(names: Collection[str], installs: Mapping[str, InstallSpec | None]) -> Iterator[Step]:
    for install, hosts in _by_install(names, installs):
        what = f" with {install}; all data there is lost" if install else ", the disks are erased"
        # Neither the state nor the host records know such a system after their loss, or after a killed update.
        text = f"WILL BE INSTALLED{what}, unless a system of this stack is already running"
        yield _line(hosts, text, may=[Verb.INSTALL, *_POWER])


def _claimed_hosts(
    claimed: Mapping[str, str], erased: Erased, installs: Mapping[str, InstallSpec | None]
) -> Iterator[Step]:
    """Describe new hosts that may have another stack's ownership marker, which only the update can read."""
    for file in sorted({*claimed.values()}):
        hosts = [name for name in claimed if claimed[name] == file]
        refused = f"also claimed by {file}; the update REFUSES a host that runs a system of that stack"
        yield _line(hosts, refused)
        for install, blank in _by_install([name for name in hosts if name in erased.first], installs):
            what = f" with {install}" if install else ""
            also = "also if that stack has only switched it off"
            text = f"otherwise WILL BE INSTALLED{what}, {also}; all data there is lost"
            yield _line(blank, text, may=[Verb.INSTALL, *_POWER])


def _repeated_installs(names: Collection[str], installs: Mapping[str, InstallSpec | None]) -> Iterator[Step]:
    for install, hosts in _by_install(names, installs):
        what = f" with {install}; all data there is lost" if install else ""
        unless = "unless the system from the last attempt answers now"
        yield _line(hosts, f"WILL BE INSTALLED again{what}, {unless}", may=[Verb.INSTALL, *_POWER])


def _over_ssh(new: Fleet, erased: Erased) -> Iterator[Step]:
    if hosts := [name for names in erased for name in names if new.installs_over_ssh(name)]:
        yield _line(hosts, "installed over SSH by kexec; after a power cut during it, only a rescue system helps")
    if copied := [name for name in hosts if not (name in new.hosts and new.hosts[name].network)]:
        yield _line(copied, "the new system gets the network of the running one, unless `user_data` has one")


def _from_media(new: Fleet, erased: Erased) -> Iterator[Step]:
    services = {
        name: new.boot_service(facts.access) for names in erased for name in names if (facts := new.facts(name))
    }
    if hosts := [name for name, boot in services.items() if boot and boot.method is BootMethod.MEDIA]:
        yield _line(hosts, "installed from a virtual CD; the BMC's other CDs are ejected")


def _spared_disks(installs: Mapping[str, InstallSpec | None]) -> Iterator[Step]:
    if spared := [name for name, install in installs.items() if install and install.spares_disks]:
        what = "UUIDs and labels that clash with the new system are changed; their data stays"
        yield _line(spared, f"on the other disks, {what}")


def _abandoned_install(host: str, begun: int, wanted: int) -> Step:
    text = f"the installation of generation {begun} did not finish, and is not repeated with generation: {wanted}"
    return _line([host], text, may=_POWER)


def _unknown_servers(new: Fleet, erased: Erased, changes: Collection[Change]) -> Iterator[Step]:
    """Describe new and replaced servers, whose disks no record knows."""
    replaced = {change.host for change in changes if change.replaced}
    arriving = {change.host for change in changes if change.disks is DiskLoss.FIRST} | replaced
    if erased.returned:
        only = "if a lower generation of this stack is on the disk"
        text = f"WILL BE REINSTALLED {only}; other data is not erased without `blank: true`"
        yield _line(erased.returned, text, may=[Verb.INSTALL, *_POWER])
    unknown = arriving.difference(erased.first, erased.again, erased.returned)
    if running := {name for name in unknown if new.installs_over_ssh(name)}:
        only = "only if this stack has used its system with generation 0"
        text = f"WILL BE INSTALLED over SSH {only}; a rescue or unknown system is refused without `blank: true`"
        yield _line(running, text, may=[Verb.INSTALL, Verb.POWER_ON])
    if unknown := unknown - running:
        text = "boots from disk so that its system can be identified; nothing is erased without `blank: true`"
        yield _line(unknown, text, may=[Verb.POWER_ON])
    if replaced:
        yield _line(replaced, "replaced; the old server is switched off, if its BMC answers", may=_POWER)


def _recognised_systems(changes: Collection[Change]) -> Iterator[Step]:
    stays = grouped((change.stays, change.host) for change in changes if change.stays)
    for generation, hosts in sorted(stays.items()):
        yield _line(hosts, f"not installed again, because generation {generation} of this stack is there")


def describe_kept_systems(
    old: Fleet, new: Fleet, changes: Collection[Change], installed: Mapping[str, Installed]
) -> Iterator[str]:
    """Say that an edited generation or system changes nothing, because a system is installed already."""
    unfinished = unfinished_hosts(changes, installed)
    reinstalled = {change.host for change in changes if change.disks is not DiskLoss.NONE}
    systems = [(host, installed.get(name, Installed())) for name, host in sorted(new.hosts.items())]
    finished = [(host, system) for host, system in systems if host.name not in unfinished]
    staying = [(host, system) for host, system in finished if host.name not in reinstalled]
    reasons = (
        *sorted(_added_without_generation(old, new)),
        *_generation_too_low(old, finished),
        *_system_needs_reinstall(staying),
        *_storage_needs_reinstall(staying),
    )
    return (f"{names_in_short(hosts)}: {text}" for text, hosts in grouped(reasons).items())


def _added_without_generation(old: Fleet, new: Fleet) -> Iterator[tuple[str, str]]:
    for name, host in new.hosts.items():
        if name not in old.hosts and host.install and host.install.system and not host.generation:
            yield f"nothing is installed; `generation: 1` would install {host.install.system}", name


def _generation_too_low(old: Fleet, systems: Iterable[tuple[HostSpec, Installed]]) -> Iterator[tuple[str, str]]:
    for host, installed in systems:
        wanted, present = host.generation, installed.generation
        if host.name in old.hosts and old.hosts[host.name].generation != wanted and wanted <= present:
            why = f"generation {present} is installed; use {present + 1} to reinstall"
            yield f"not reinstalled by generation: {wanted}, because {why}", host.name


def _system_needs_reinstall(systems: Iterable[tuple[HostSpec, Installed]]) -> Iterator[tuple[str, str]]:
    for host, installed in systems:
        if installed.system and host.install and host.install.system not in ("", installed.system):
            yield f"{installed.system} stays; increase `generation` to install {host.install.system}", host.name


def _storage_needs_reinstall(systems: Iterable[tuple[HostSpec, Installed]]) -> Iterator[tuple[str, str]]:
    for host, installed in systems:
        if installed.generation and host.install and str(host.install.storage or "") != installed.storage:
            yield "the disks stay as they are; increase `generation` to apply `storage`", host.name


def _by_install(
    hosts: Collection[str], installs: Mapping[str, InstallSpec | None]
) -> Iterator[tuple[InstallSpec | None, list[str]]]:
    """Group hosts by what is installed on them."""
    for install in sorted({installs.get(host) for host in hosts}, key=lambda install: str(install or "")):
        yield install, [host for host in hosts if installs.get(host) == install]


def _line(hosts: Iterable[str], what: str, *, will: Iterable[Verb] = (), may: Iterable[Verb] = ()) -> Step:
    names = tuple(sorted(set(hosts)))
    return Step(f"{names_in_short(names)}: {what}", on_hosts(names, *will), on_hosts(names, *may))
