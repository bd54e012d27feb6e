"""Decisions about a host's boot and power: keep, start, probe, install, or refuse."""

from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from metalswarm.advice import by_bmc
from metalswarm.cluster.verdict import Keep, Refuse
from metalswarm.machine.spec import MachineSpec
from metalswarm.settings.sections.installation import BootMethod
from metalswarm.settings.spec import Fleet, HostSpec, OnLeave, PowerState

if TYPE_CHECKING:
    from metalswarm.host.marker import Marker

_POOL_TOO = "If its pool has a `generation`, move the host to a pool without one"


class MissingMarker(StrEnum):
    """Reason why no ownership marker was read."""

    UNREACHABLE = "unreachable"  # no answer
    ABSENT = "absent"  # a system answers, but without a marker, with another host key, or refusing our key


@dataclass(frozen=True)
class BootState:
    """Wanted and current state of a host.

    :ivar host: its name in the inventory.
    :ivar owner: `project/stack` of this program.
    :ivar generation: wanted generation; 0 never installs, n requires at least n installs by Metalswarm.
    :ivar wants_power: False for `power: off`.
    :ivar blank: the inventory allows erasing the disks, so no probe precedes a first install.
    :ivar lost: the inventory gives up the data of this host.
    :ivar remembered: highest generation in the host records; 0 for a system that Metalswarm did not install.
    :ivar released_here: the host records have our previous incarnation.
    :ivar outdated: they are from an earlier run, so another workstation may have installed the host since.
    :ivar wipe_remembered: that incarnation requires a reinstall.
    :ivar probed: this run or an interrupted one started the host from its disk to look for a marker.
    :ivar armed: an earlier run has prepared this install, so the disks hold nothing to keep.
    :ivar started: that run was interrupted after it had started the host for the install.
    :ivar over_ssh: the host is installed from its running system.
    """

    host: str
    power_on: bool
    marker: Marker | MissingMarker
    owner: str
    generation: int
    wants_power: bool = True
    blank: bool = False
    lost: bool = False
    has_bmc: bool = True
    remembered: int | None = None
    released_here: bool = False
    outdated: bool = False
    wipe_remembered: bool = False
    probed: bool = False
    armed: bool = False
    started: bool = False
    over_ssh: bool = False

    @property
    def is_installed(self) -> bool:
        """True if an interrupted run installed the system that answers. Nobody has claimed it yet."""
        return self.armed and self.wants_power and not self.probed and self.marker is MissingMarker.ABSENT

    @property
    def is_installing(self) -> bool:
        """True if an interrupted run has started the host for its install, and no system answers yet."""
        return self.started and self.power_on and self.marker is MissingMarker.UNREACHABLE


@dataclass(frozen=True)
class BootDisk:
    """Remove the boot override, then power on."""

    reason: str


@dataclass(frozen=True)
class Install:
    """Boot from the network once: power on, or power cycle if `cycle`."""

    reason: str
    cycle: bool


@dataclass(frozen=True)
class Probe:
    """Start from disk, look for an ownership marker until the deadline, then decide again with `probed`."""

    reason: str


Decision = Keep | BootDisk | Install | Probe | Refuse


@dataclass(frozen=True)
class _Ours:
    """Last incarnation of this stack on the host, from its marker or from the host records."""

    generation: int
    wipe: bool


def decide_boot(state: BootState) -> Decision:
    """Decide on the next step towards the wanted state without wiping data that was not given up.

    A readable marker takes precedence over the host records. After the step is done and the new incarnation has its
    marker, the result is :class:`Keep`.
    """
    marker = state.marker
    if not isinstance(marker, MissingMarker) and marker.owner != state.owner and marker.state != "released":
        return Refuse(
            f"belongs to {marker.owner} (generation {marker.generation}, incarnation {marker.incarnation})",
            f"remove the host from the stack {marker.owner} with an update of that stack",
        )
    if state.over_ssh:
        return _decide_over_ssh(state, _last_incarnation(state))
    decision = _decide(state, _last_incarnation(state))
    if not state.has_bmc and isinstance(decision, Install | Probe):
        return Refuse(
            f"{decision.reason}, but it has no BMC for an install",
            f"set `hosts.{state.host}.generation: 0` in the stack file, which uses the installed system. {_POOL_TOO}",
        )
    return decision


def decide_again(state: BootState) -> Decision:
    """Decide on the boot of an incarnation whose system did not answer in an earlier run."""
    marker = state.marker
    if not isinstance(marker, MissingMarker):
        decision = decide_boot(state)
        if state.armed and isinstance(decision, Refuse) and marker.state == "released":
            return Install("still runs the old system", cycle=state.power_on)
        return decision
    if marker is MissingMarker.ABSENT:
        return Keep("answers by now")
    if state.armed:
        return Install("did not finish its install", cycle=state.power_on)
    if not state.power_on:
        return BootDisk("was switched off before it answered")
    return Keep("is on; waiting for it again")


def _last_incarnation(state: BootState) -> _Ours | None:
    marker = state.marker
    if not isinstance(marker, MissingMarker):
        return _Ours(marker.generation, marker.wipe) if marker.owner == state.owner else None
    # Generation 0 means that the host was never inspected, so it proves nothing.
    if state.released_here and state.remembered:
        return _Ours(state.remembered, state.wipe_remembered)
    return None


def _decide(state: BootState, ours: _Ours | None) -> Decision:
    if state.is_installed:
        return Keep("was installed by an interrupted run")
    if state.is_installing:
        return Keep("was started for its install by an interrupted run; waiting for it")
    if state.generation == 0:
        return _as_it_is(state, ours)
    installs = ours is not None and (ours.wipe or ours.generation < state.generation)
    if installs and state.outdated and isinstance(state.marker, MissingMarker):
        return _maybe_installed_elsewhere(state)
    if ours and ours.wipe:
        return Install("left its last pool with on_leave: reinstall", cycle=state.power_on)
    if ours and ours.generation < state.generation:
        return Install(f"generation increased from {ours.generation} to {state.generation}", cycle=state.power_on)
    if not state.wants_power:
        return _towards_off(state, ours)
    if state.power_on:
        return Keep(f"is running and ours (generation {ours.generation})") if ours else _running_unknown(state)
    if ours:
        return BootDisk(f"is off and ours (generation {ours.generation})")
    return _off_unknown(state)


def _decide_over_ssh(state: BootState, ours: _Ours | None) -> Decision:
    """Decide whether an installation is due. Whether the system that answers may be erased is decided at its start."""
    is_current = ours is not None and not ours.wipe and ours.generation >= state.generation
    if not state.power_on:
        return BootDisk("is off and ours") if is_current else Probe("is off, and is installed from its running system")
    if ours and is_current:
        return Keep(f"is running and ours (generation {ours.generation})")
    return Install(f"needs a new system of generation {state.generation}", cycle=False)


def _maybe_installed_elsewhere(state: BootState) -> Decision:
    """Decide on an install that only a record of an earlier run asks for."""
    if not (state.power_on or state.probed):
        return Probe("is off, and another workstation may have installed it since its last update here")
    if state.marker is MissingMarker.UNREACHABLE:
        return _running_unknown(state)
    if state.probed and state.blank:
        return Install("has no ownership marker on its disk, and is declared blank", cycle=True)
    return Refuse(
        "runs a system without our ownership marker, which may have been installed since its last update here",
        f"switch it off and set `hosts.{state.host}.blank: true` in the inventory, which erases its disks. "
        + by_bmc(state.host, console=False, power="off", force=True),
    )


def _as_it_is(state: BootState, ours: _Ours | None) -> Decision:
    """Decide for generation 0, which uses the installed system."""
    if ours and ours.wipe:
        return Refuse(
            "left its last pool with on_leave: reinstall, but generation 0 never installs",
            f"set `hosts.{state.host}.generation: 1` in the stack file, which installs it and erases its disks",
        )
    if not state.wants_power:
        return _towards_off(state, ours)
    if state.power_on:
        return Keep("is running; generation 0 uses the installed system")
    return BootDisk("is off; generation 0 starts the installed system")


def _towards_off(state: BootState, ours: _Ours | None) -> Decision:
    """Decide for `power: off`. A host that was never installed is installed only when it must run."""
    if not state.power_on:
        return Keep("is off, as configured")
    # A marker is ours or released here; the caller has refused all others.
    if ours or not isinstance(state.marker, MissingMarker) or state.lost:
        return Keep("is on and should be off")
    return Refuse(
        "is running and may not be ours, so it is not switched off",
        f"switch it off by hand. To give up its data, set `hosts.{state.host}.lost: true` in the inventory. "
        + by_bmc(state.host, console=False, power="off", force=True),
    )


def _off_unknown(state: BootState) -> Decision:
    if state.remembered is not None and state.remembered >= state.generation:
        return BootDisk(f"is off and was last seen as ours (generation {state.remembered})")
    if state.blank and not state.remembered:
        return Install("is off and declared blank", cycle=False)
    return Probe("is off, and its disks may hold data")


def _running_unknown(state: BootState) -> Decision:
    if state.marker is MissingMarker.UNREACHABLE:
        if state.armed:
            return Install("did not answer after its install began", cycle=True)
        if state.lost:
            return Install("is running, does not answer, and is declared lost", cycle=True)
        if state.probed and state.blank:
            return Install("did not answer when started from disk, and is declared blank", cycle=True)
        if state.probed:
            # Silence proves nothing: the network, the jump host or SSH may have failed.
            return Refuse(
                "did not answer when started from disk, so its disks may hold data",
                f"look at the console of {state.host}, and make SSH work. If its disks may be erased, set "
                f"`hosts.{state.host}.blank: true` in the inventory. {by_bmc(state.host)}",
            )
        return Refuse(
            "is running but does not answer, so its owner is unknown",
            f"look at the console of {state.host}, and make SSH work. If it has no system, switch it off and set "
            f"`hosts.{state.host}.blank: true` in the inventory, which erases its disks. To give up its data, set "
            f"`hosts.{state.host}.lost: true` there, which erases them too. "
            + by_bmc(state.host, power="off", force=True),
        )
    return Refuse(
        "was started from disk and has a system without our ownership marker"
        if state.probed
        else "is running without our ownership marker",
        f"set `hosts.{state.host}.generation: 0` in the stack file, which uses this system. {_POOL_TOO}. "
        "To install the host instead, "
        f"switch it off and set `hosts.{state.host}.blank: true` in the inventory, which erases its disks. "
        + by_bmc(state.host, console=False, power="off", force=True),
    )


class DeleteReason(StrEnum):
    """Reason for deleting a host's resource."""

    REPLACED = "the host gets a new incarnation"
    REMOVED = "the host left the program"
    DESTROYED = "the stack is being destroyed"


def is_wiped(old: MachineSpec | HostSpec, new: MachineSpec | HostSpec) -> bool:
    """Return True if the old pool requires a reinstall for the next one. Only a running host can have kept data."""
    return old.power is PowerState.ON and wipes(
        DeleteReason.REPLACED, on_leave=old.on_leave, assignment=old.assignment, new_assignment=new.assignment
    )


def ends_incarnation(old: MachineSpec, new: MachineSpec, *, installed: int) -> tuple[str, ...]:
    """List the settings whose change ends a machine's incarnation. Empty if it continues.

    :param installed: generation of the installed system. A `generation` up to this number changes nothing.
    """
    found = []
    # A host that is off and was never installed is installed only when it must run.
    if new.generation > installed and (installed or new.power is PowerState.ON):
        found.append("generation")
    if new.power is not old.power:
        found.append("power")
    if new.assignment != old.assignment and (new.is_free or old.is_free or old.on_leave is OnLeave.REINSTALL):
        found.append("assignment")
    return tuple(found)


class DiskLoss(StrEnum):
    """Effect of an incarnation's first boot on the host's disks, as far as a preview knows."""

    NONE = "none"
    FIRST = "first installation"
    REINSTALL = "reinstall"


def disk_loss(old: MachineSpec | HostSpec | None, new: MachineSpec | HostSpec, *, installed: int) -> DiskLoss:
    """Foresee the installation at the beginning of an incarnation.

    :param old: the ending incarnation; None for a host that is new in the stack.
    """
    runs = new.power is PowerState.ON
    if old is not None and (installed or old.power is PowerState.ON):
        wiped = is_wiped(old, new) and new.generation
        return DiskLoss.REINSTALL if new.generation > installed or wiped else DiskLoss.NONE
    return DiskLoss.FIRST if runs and new.generation else DiskLoss.NONE


def leave_action(why: DeleteReason, *, on_leave: OnLeave, on_destroy: OnLeave) -> OnLeave:
    """Choose the chassis power after the last incarnation. Keep it if another incarnation follows."""
    if why is DeleteReason.REPLACED:
        return OnLeave.KEEP
    return on_leave if why is DeleteReason.REMOVED else on_destroy


def possible_action(fleet: Fleet, spec: MachineSpec, wanted: OnLeave) -> OnLeave:
    """Return what is really done to the chassis of a host that leaves. The deletion and its preview both ask this.

    :param fleet: the present settings.
    :param spec: the stored inputs of the host's `Power`.
    :param wanted: result of :func:`leave_action`.
    """
    has_way = spec.bmc is not None or (wanted is OnLeave.REINSTALL and installs_over_ssh(fleet, spec))
    return wanted if has_way and not (spec.lost or is_left_alone(fleet, spec.host)) else OnLeave.KEEP


def is_left_alone(fleet: Fleet, host: str) -> bool:
    """Return True for a host that is on hold or lost. If it leaves the stack, nothing is changed on it."""
    facts = fleet.facts(host)
    return facts is not None and bool(facts.hold or facts.lost)


def installs_over_ssh(fleet: Fleet, spec: MachineSpec) -> bool:
    """Return True if the host is installed from its running system."""
    boot = fleet.boot_service(spec.access) if spec.install and spec.generation else None
    return boot is not None and boot.method is BootMethod.SSH


def wipes(why: DeleteReason, *, on_leave: OnLeave, assignment: str, new_assignment: str | None) -> bool:
    """Return True if the old pool's `on_leave: reinstall` requires an install for the next incarnation.

    :param assignment: cluster or purpose of the ending incarnation.
    :param new_assignment: cluster or purpose of the next incarnation; None without one.
    """
    return (
        why is DeleteReason.REPLACED
        and on_leave is OnLeave.REINSTALL
        and new_assignment is not None
        and assignment != new_assignment
    )


OFF = "off"
"""Condition of a host without power. The next update switches it on."""

SEEN_WRONG = ("unclaimed", "on other metal", "not as expected")
"""Conditions from :func:`metalswarm.host.ready.observe_ready` that the next update corrects."""


def unseen(host: str, condition: str, *, in_system: bool) -> str | None:
    """Make the warning for a host that the last refresh could not read. None if the next update corrects it.

    :param condition: from the resource's outputs.
    :param in_system: the resource needs SSH, not the BMC.
    """
    if condition in (OFF, *SEEN_WRONG) or condition.startswith("claimed by "):
        return None
    if not in_system:
        return f"{host}: its BMC did not answer at the last refresh ({condition})\n  next: run `pulumi refresh` again"
    if condition in ("host key", "refused"):
        return (
            f"{host}: had another host key, or refused our SSH key, at the last refresh ({condition})\n"
            f"  next: run `metalswarm doctor {host}`, which shows the key and the cure"
        )
    return (
        f"{host}: did not answer at the last refresh ({condition}), so its state may be outdated\n"
        "  next: run `pulumi refresh` again. If the host is dead, remove it from its pool in the stack file"
    )


def is_destroying_cluster(why: DeleteReason, *, cluster_wanted: bool) -> bool:
    """Return True if the whole cluster is removed, so that no host needs to drain."""
    return why is DeleteReason.DESTROYED or not cluster_wanted
