"""Decisions about a host that answers: identity, requirements and ownership. No I/O."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from fnmatch import fnmatchcase
from functools import partial

from metalswarm.advice import by_bmc, clock_wrong, disk_full, disk_read_only, on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.host import identity
from metalswarm.host.facts import Facts, Skew
from metalswarm.host.hardware import MEASURED, Disk, Nic, fitting, is_nic
from metalswarm.host.marker import MARKER_PATH, Marker, MarkerState
from metalswarm.host.redundancy import find_degraded
from metalswarm.host.spec import ReadyResult, ReadySpec
from metalswarm.settings.sections.requirements import Amount, DiskSpec, NicSpec, spell_size
from metalswarm.settings.values.identifiers import same_serial, same_uuid

# A larger tolerance if only the kernel's count is known: page tables and firmware reserve more.
_KERNELS_SHARE = 0.06
# Without the marker, nothing would say whose volumes the host has.
_RELEASE = f"sed -i /^..state/s/{MarkerState.CLAIMED}/{MarkerState.RELEASED}/ {MARKER_PATH}"


def requirements(spec: ReadySpec) -> tuple[str, ...]:
    """List the requirements as text."""
    expect = spec.expect
    lines = [f"release {' or '.join(spec.os)}"] if spec.os else []
    lines += [f"processors {(expect.cpus or Amount(at_least=spec.cpus)).spell()}"]
    lines += [f"memory {(expect.memory or Amount(at_least=spec.memory)).spell(spell_size)}"]
    lines += [f"kernel {' or '.join(expect.kernel)}"] if expect.kernel else []
    sorts: tuple[DiskSpec | NicSpec, ...] = (*expect.disks, *expect.nics)
    lines += [f"{sort}: {sort.count.spell()}" for sort in sorts]
    lines += [f"free space {spell_size(expect.free_space)}, {expect.free_inodes} inodes"]
    lines += [f"clock within {spec.clock_skew:g} s{', held by a time service' if expect.time_sync else ''}"]
    return tuple(lines)


def hardware(facts: Facts) -> dict[str, object]:
    """Describe the hardware without device names that may change at the next boot, and without link states."""
    counted = Counter(str(disk) for disk in facts.disks)
    return {
        "cpus": facts.cpus,
        "memory": spell_size(facts.fitted) if facts.fitted else "",
        "disks": [f"{number} x {disk}" for disk, number in sorted(counted.items())],
        "nics": [f"{nic.name} {nic.mac}" for nic in facts.nics],
    }


@dataclass(frozen=True)
class Shortfall:
    """Unmet requirement.

    :ivar seen: the found and the required value.
    :ivar tolerated: a host that runs already keeps running with it.
    """

    seen: str
    next_step: str = "correct the hardware or the system, or change this requirement in the stack file"
    tolerated: bool = False

    def __str__(self) -> str:
        return self.seen


def shortfalls(spec: ReadySpec, facts: Facts, skew: Skew) -> tuple[Shortfall, ...]:
    """List all unmet requirements. To add a requirement, add it here and to :func:`requirements`."""
    return tuple(_shortfalls(spec, facts, skew))


def _shortfalls(spec: ReadySpec, facts: Facts, skew: Skew) -> Iterator[Shortfall]:
    expect = spec.expect
    if spec.os and not any(_release_fits(allowed, facts) for allowed in spec.os):
        yield Shortfall(
            f"release: {facts.release}; allowed: {', '.join(spec.os)}",
            f"add `{facts.release}` to `ready.os` in the stack file. To install an allowed release instead, increase "
            f"`hosts.{spec.host}.generation`, which erases its disks",
        )
    if facts.cpus < spec.cpus:
        yield Shortfall(f"processors: {facts.cpus}; required: at least {spec.cpus}")
    if facts.memory < spec.memory:
        yield Shortfall(f"memory: {facts.memory // 2**20} MiB; required: at least {spec.memory // 2**20} MiB")
    if clock := clock_lacks(spec, skew):
        yield Shortfall(clock, clock_wrong(spec.host))
    if expect.cpus and not expect.cpus.fits(facts.cpus):
        yield Shortfall(f"processors: {facts.cpus}; required: {expect.cpus.spell()}")
    if expect.memory:
        fitted, part = (facts.fitted, MEASURED) if facts.fitted else (facts.memory, _KERNELS_SHARE)
        if not expect.memory.fits(fitted, within=part):
            yield Shortfall(f"memory: {_nearly(fitted)}; required: {expect.memory.spell(spell_size)}")
    if expect.kernel and not _any(facts.kernel, expect.kernel):
        yield Shortfall(f"kernel: {facts.kernel}; allowed: {', '.join(expect.kernel)}")
    for disk in expect.disks:
        yield from _counted(disk, fitting(disk, facts.disks), facts.disks)
    for nic in expect.nics:
        yield from _counted(nic, [one for one in facts.nics if is_nic(nic, one)], facts.nics)
    if facts.read_only:
        yield Shortfall(
            f"cannot write to {', '.join(facts.read_only)}: the file system is read-only",
            disk_read_only(spec.host, facts.read_only),
        )
    yield from disk_shortfalls(spec, facts)


def degraded(host: str, facts: Facts) -> tuple[Shortfall, ...]:
    """List the arrays and bonds that have lost a member."""
    found = find_degraded(host, facts.arrays, facts.bonds)
    return tuple(Shortfall(seen, next_step, tolerated=True) for seen, next_step in found)


def disk_shortfalls(spec: ReadySpec, facts: Facts) -> Iterator[Shortfall]:
    """List the file systems with too little free space or too few free inodes."""
    expect = spec.expect
    for each in facts.file_systems:
        if each.free < expect.free_space:
            free = spell_size(each.free // 2**20 * 2**20)
            seen = f"free space on {each.mount}: {free}; required: at least {spell_size(expect.free_space)}"
            yield Shortfall(seen, disk_full(spec.host, each.mount), tolerated=True)
        if each.inodes is not None and each.inodes < expect.free_inodes:
            seen = f"free inodes on {each.mount}: {each.inodes}; required: at least {expect.free_inodes}"
            yield Shortfall(seen, disk_full(spec.host, each.mount), tolerated=True)


def _counted(
    sort: DiskSpec | NicSpec, fitting: Sequence[Disk | Nic], found: Sequence[Disk | Nic]
) -> Iterator[Shortfall]:
    if not sort.count.fits(len(fitting)):
        names = ", ".join(one.describe() if isinstance(one, Disk) else str(one) for one in found) or "none at all"
        yield Shortfall(f"{sort}: {len(fitting)} found; required: {sort.count.spell()} (present: {names})")


def _any(text: str, globs: Iterable[str]) -> bool:
    return any(fnmatchcase(text, glob) for glob in globs)


def _nearly(size: int) -> str:
    return spell_size(size) if size % 2**20 == 0 else f"{size / 2**30:.1f} GiB"


class BootState(Enum):
    STARTING = "starting"
    UP = "up"
    DEGRADED = "up, with failed units"
    STOPPING = "stopping"
    BROKEN = "not up"


def boot_state(word: str) -> BootState:
    """Classify the output of `systemctl is-system-running`. An unknown state counts as not up."""
    known = {
        "running": BootState.UP,
        "degraded": BootState.DEGRADED,
        "initializing": BootState.STARTING,
        "starting": BootState.STARTING,
        # Early in a boot, systemd's bus does not exist yet.
        "offline": BootState.STARTING,
        "unknown": BootState.STARTING,
        "": BootState.STARTING,
        "stopping": BootState.STOPPING,
    }
    return known.get(word.strip(), BootState.BROKEN)


def check_identity(spec: ReadySpec, facts: Facts) -> None:
    """Compare serial number, UUID and MACs in the inventory with the host. A missing value is skipped.

    :raises HostError: NOT_OURS with all differences: another machine answers at this address.
    """
    wrong: list[str] = []
    if same_serial(spec.serial, facts.serial) is False:
        wrong.append(f"serial {facts.serial}, inventory {spec.serial}")
    if same_uuid(spec.uuid, facts.uuid) is False:
        wrong.append(f"uuid {facts.uuid}, inventory {spec.uuid}")
    macs = {mac.lower() for mac in facts.macs.values()}
    listed = {mac.lower() for mac in spec.macs} - facts.usb_links
    if listed and macs and not macs & listed:
        wrong.append(f"MACs {', '.join(sorted(macs))}, inventory {', '.join(spec.macs)}")
    if wrong:
        raise HostError(
            "another machine answers at this address; nothing was changed on it",
            fault=HostFault.NOT_OURS,
            host=spec.host,
            tried=["compared serial, uuid and MACs of the inventory with the host"],
            seen="; ".join(wrong),
            next_step=f"correct `hosts.{spec.host}.{spec.login_setting}` in the inventory, or the serial number, UUID "
            "and MACs there. If they are right, correct the cabling",
        )


def other_metal(spec: ReadySpec, facts: Facts) -> tuple[str, ...]:
    """List differences between the machine and the identity recorded for this incarnation. Empty for a new one."""
    seen = {"serial": facts.serial or "", "uuid": facts.uuid or "", "macs": list(facts.own_macs)}
    return identity.differences(spec.known, seen)


def refuse_other_metal(spec: ReadySpec, facts: Facts) -> None:
    """Refuse an incarnation whose hardware has changed, for example because its disk was moved to another chassis.

    :raises HostError: NOT_OURS with all differences.
    """
    changed = other_metal(spec, facts)
    if changed:
        raise HostError(
            "the system runs on other hardware than before",
            fault=HostFault.NOT_OURS,
            host=spec.host,
            tried=["compared serial, uuid and MACs with the values recorded for this incarnation"],
            seen="; ".join(changed),
            next_step=f"correct `hosts.{spec.host}.{spec.login_setting}` in the inventory, or the cabling. If you "
            f"moved the disks or the mainboard of {spec.host}, {identity.accept_metal(spec.host, spec.assignment)}",
        )


def clock_lacks(spec: ReadySpec, skew: Skew, *, in_step: bool = True) -> str:
    """Describe the problem with the clock. Empty if there is none.

    :param in_step: a time service synchronises the clock, or the settings do not require one.
    """
    if not skew.within(spec.clock_skew):
        return f"clock: {skew}; allowed: at most {spec.clock_skew:g} s"
    return "" if in_step else "clock: not synchronised by a time service (timedatectl: NTPSynchronized=no)"


class Claim(Enum):
    FRESH = "had no owner"
    RESUME = "ours already"
    MOVED = "ours, from an earlier incarnation of this system"
    TAKE_OVER = "released by its last owner"


def claim(found: Marker | None, spec: ReadySpec, facts: Facts) -> tuple[Claim, Marker]:
    """Decide on the ownership of a host. Return the kind of claim and the marker to write.

    :raises HostError: NOT_OURS: claimed by another owner, for another host, or copied from another system.
        OLD_SYSTEM: the marker has a lower generation or requires a reinstall, so the reinstall did not happen.
    """
    marker = Marker(
        owner=spec.owner,
        host=spec.host,
        generation=spec.generation,
        incarnation=spec.incarnation,
        state=MarkerState.CLAIMED,
        wipe=False,
        machine_id=facts.machine_id,
    )
    if found is None:
        return Claim.FRESH, marker
    not_ours = partial(HostError, fault=HostFault.NOT_OURS, host=spec.host, tried=[f"read {MARKER_PATH}"])
    if found.machine_id != facts.machine_id:
        raise not_ours(
            "the ownership marker belongs to another system and was copied with a disk or an image",
            seen=f"marker for machine-id {found.machine_id}; this system has {facts.machine_id}",
            next_step=f"if no other stack uses the host, run {on_host(spec.host, f'rm {MARKER_PATH}')}. Then remove "
            "the "
            "file from the image, if the host was installed from one",
        )
    ours = found.owner == spec.owner
    free = found.state is MarkerState.RELEASED
    if not ours and not free:
        raise not_ours(
            f"the host belongs to {found.owner}; nothing was changed on it",
            seen=f"owner {found.owner}, host {found.host}, incarnation {found.incarnation}, {found.state}",
            next_step=f"remove the host from the stack {found.owner} with an update of that stack. If this stack had "
            "that name before `pulumi stack rename`, add the setting `renamed` instead. If that stack does not "
            f"exist any more, run {on_host(spec.host, _RELEASE)}",
        )
    if ours and not free and found.host != spec.host:
        raise not_ours(
            f"the host at this address is {found.host}; nothing was changed on it",
            seen=f"owner {found.owner}, host {found.host}, incarnation {found.incarnation}",
            next_step=f"correct `hosts.{spec.host}.{spec.login_setting}` in the inventory: {found.host} has this "
            "address. To rename a host, remove it from its pool under the old name first",
        )
    # Each owner counts its own installs.
    installs = found.generation if ours else 0
    # A required reinstall must happen, whatever the generation.
    if installs < spec.generation or (ours and free and found.wipe):
        raise HostError(
            "the host was not reinstalled and still runs the old system",
            fault=HostFault.OLD_SYSTEM,
            host=spec.host,
            tried=[f"expected generation {spec.generation}"],
            seen=(
                f"marker of generation {found.generation} by {found.owner}, incarnation {found.incarnation}"
                f"{', reinstall required' if found.wipe else ''}"
            ),
            next_step="run `pulumi up` again, which repeats the network boot",
        )
    # The generation means "at least n installs", so a lower setting does not reduce it.
    marker = replace(marker, generation=max(installs, spec.generation)).with_data_of(found.data_owner)
    if free:
        return Claim.TAKE_OVER, marker
    return (Claim.RESUME if found == marker else Claim.MOVED), marker


def released(found: Marker | None, *, owner: str, host: str, wipe: bool) -> Marker | None:
    """Return the marker to write when `owner` releases a host. None if the host has no marker of this owner."""
    if found is None or found.owner != owner or found.host != host:
        return None
    return replace(found, state=MarkerState.RELEASED, wipe=wipe)


def prove_new_incarnation(before: ReadyResult, after: ReadyResult, *, host: str | None = None) -> None:
    """Check that a reinstall made a new system: machine-id and SSH host key must both differ.

    :raises HostError: OLD_SYSTEM with the unchanged value.
    """
    same = []
    if before.machine_id == after.machine_id:
        same.append(f"machine-id {after.machine_id}")
    if before.host_key.split()[:2] == after.host_key.split()[:2]:
        same.append("SSH host key")
    if same:
        raise HostError(
            "the reinstall is not confirmed: the system has kept an id that a new system would replace",
            fault=HostFault.OLD_SYSTEM,
            host=host,
            tried=["machine-id and SSH host key, before and after"],
            seen="the same: " + ", ".join(same),
            next_step="look at the host's console: was the system installed? An image must create its machine-id and "
            "host keys at the first boot" + (f". {by_bmc(host)}" if host else ""),
        )


def _release_fits(allowed: str, facts: Facts) -> bool:
    """Compare releases: "rocky-9" allows 9 and 9.3, not 90."""
    release = facts.release.lower()
    allowed = allowed.lower()
    return release == allowed or release.startswith(f"{allowed}.")
