"""First boot of a machine incarnation: decide on an install, and set the boot device."""

from dataclasses import dataclass

from metalswarm.bmc.interface import BootTarget, Power
from metalswarm.cluster.quorum import Rule, waives
from metalswarm.cluster.verdict import Keep, Refuse
from metalswarm.context import Context
from metalswarm.errors import BmcError, HostError, HostFault
from metalswarm.host.identity import other_bmc, same_guid
from metalswarm.machine.boot_device import request_boot
from metalswarm.machine.identity import other_machine_error
from metalswarm.machine.install import (
    begin_over_ssh,
    boot_installer,
    cancel_install,
    is_dropped,
    is_installed,
    is_underway,
)
from metalswarm.machine.media import medium_service, remove_left_medium
from metalswarm.machine.observe import is_off, observe_marker, observe_power
from metalswarm.machine.over_ssh import is_over_ssh, refuse_abandoning
from metalswarm.machine.plan import BootState, Decision, Install, MissingMarker, Probe, decide_again, decide_boot
from metalswarm.machine.power import keep_power, power_off_seconds, reach_power, switch_off, switch_on
from metalswarm.machine.spec import MachineSpec
from metalswarm.machine.unsaved import continue_installation
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.spec import FirmwareMode, HostFacts, PowerState
from metalswarm.stored.host_records import HostRecord, HostRecords
from metalswarm.wait import Pending, wait_until


def retire_metal(ctx: Context, spec: MachineSpec, guid: str) -> None:
    """Switch the old server off and reset its boot device, so that two machines do not share one address.

    A machine that may not be the old one is left alone: the BMC's address may belong to another host or to the new
    server by now. A BMC that does not answer is reported, but no error.

    :param spec: the old incarnation, with the old BMC.
    :param guid: GUID of the old machine; empty if unknown.
    """
    report = ctx.run.progress
    old = spec.bmc
    if old is None:
        report(f"{spec.host}: the old server has no BMC; switch it off before the new server uses its address")
        return
    current = _current_owner(ctx, old)
    if current is not None and current.name != spec.host:
        report(f"{spec.host}: the old BMC's address {old.address} belongs to {current.name} now; left alone")
        return
    try:
        with ctx.bmcs.open(old, deadline=ctx.run.deadline(power_off_seconds(ctx))) as bmc:
            seen = bmc.guid()
            same = same_guid(guid, seen)
            if same is False or (current is not None and same is None):
                report(f"{spec.host}: the BMC at {old.address} may not be the old one; left alone")
                return
            bmc.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
            switch_off(ctx, spec.host, bmc)
            report(f"{spec.host}: the old server is off")
    except BmcError as error:
        report(
            f"{spec.host}: could not switch the old server off ({error.what}); switch it off before the new server "
            "uses its address"
        )


def _current_owner(ctx: Context, old: BmcAddress) -> HostFacts | None:
    """Find the host that has this BMC's address in the current inventory."""
    for facts in (*ctx.fleet.hosts.values(), *ctx.fleet.unmanaged.values()):
        if facts.bmc and facts.bmc.place == old.place:
            return facts
    return None


@dataclass(frozen=True)
class BootResult:
    """Result of the first boot's preparation.

    :ivar device: the wanted lasting boot device, without one-shot overrides.
    :ivar installed: generation of the installed system; 0 for one that was not installed by Metalswarm.
    :ivar guid: GUID of the BMC's machine; empty if unknown.
    :ivar system: name of the system that is installed now; empty if another server than the boot service installs it,
        None if nothing is installed.
    """

    device: str
    installed: int
    guid: str = ""
    system: str | None = None


def observe_boot(ctx: Context, spec: MachineSpec, records: HostRecords, *, probed: bool = False) -> BootState:
    """Read the data for the boot decision: power, ownership marker and host records."""
    on = spec.bmc is None or observe_power(ctx, spec.bmc) is Power.ON
    remembered = records.read(spec.host)
    # The note of a probe is no comparison with the state.
    confirmed = records.is_confirmed(spec.host) and not (remembered and remembered.probing)
    return BootState(
        host=spec.host,
        power_on=on,
        marker=observe_marker(ctx, spec.access) if on else MissingMarker.UNREACHABLE,
        owner=spec.owner,
        generation=spec.generation,
        wants_power=spec.power is PowerState.ON,
        blank=spec.blank,
        lost=spec.lost,
        has_bmc=spec.bmc is not None,
        over_ssh=is_over_ssh(ctx, spec),
        remembered=remembered.installed if remembered else None,
        released_here=remembered is not None,
        outdated=remembered is not None and not (remembered.armed == spec.incarnation or confirmed),
        wipe_remembered=bool(remembered and remembered.wipe),
        # An interrupted run may have started the host for its probe.
        probed=probed or bool(on and remembered and remembered.probing),
        armed=bool(remembered and remembered.armed == spec.incarnation),
        started=bool(remembered and remembered.armed == spec.incarnation != remembered.missed and remembered.started),
    )


def arm_boot(ctx: Context, spec: MachineSpec, records: HostRecords) -> BootResult:
    """Decide on this incarnation's first boot and set the boot device. Changes the power only for a probe.

    Safe to repeat: an unfinished install is prepared again, unless the host was started for it and runs.

    :raises HostError: the host has another owner, or wiping it was not allowed explicitly.
    """
    state = observe_boot(ctx, spec, records)
    decision = decide_boot(state)
    if isinstance(decision, Probe):
        ctx.run.progress(f"{spec.host}: {decision.reason}")
        records.note_probe(spec.host)
        _probe(ctx, spec)
        state = observe_boot(ctx, spec, records, probed=True)
        decision = decide_boot(state)
    installing, guid = _set_device(ctx, spec, records, state, decision)
    installing = installing or state.is_installed or state.is_installing
    # The host records get the new generation when the new system has answered. After a crash the install is repeated.
    records.note_boot(spec.host, spec.incarnation, installing=installing)
    # A BMC has one boot override at a time, so the lasting device is set after an install.
    system = (spec.install.system if spec.install else "") if installing else None
    return BootResult(spec.boot_device.value, spec.generation if installing else _installed(state), guid, system)


def keep_boot(ctx: Context, spec: MachineSpec, installed: int, *, guid: str = "") -> BootResult:
    """Correct the lasting boot device of a running incarnation. Never installs.

    A pending one-shot override stays, because it may belong to this incarnation's install.

    :param installed: generation from the incarnation's start.
    :param guid: GUID of its machine; empty if unknown.
    :raises HostError: NOT_OURS: the BMC belongs to another machine; nothing was changed on it.
    """
    if spec.bmc:
        with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
            seen = bmc.guid()
            _check_same(ctx, spec, guid, seen)
            guid = seen or guid
            if not bmc.boot_device().once:
                request_boot(ctx, bmc, spec, BootTarget(spec.boot_device.value), once=False)
    return BootResult(spec.boot_device.value, installed, guid)


def boot_again(ctx: Context, spec: MachineSpec, records: HostRecords) -> bool:
    """Set the boot device again for an incarnation that did not answer in an earlier run.

    :returns: True if the power must be switched. False if the host answers by now or needs more time.
    :raises HostError: as :func:`arm_boot`.
    """
    state = observe_boot(ctx, spec, records)
    decision = decide_again(state)
    if (
        isinstance(decision, Keep)
        and state.armed
        and isinstance(state.marker, MissingMarker)
        and _lacks_new_system(ctx, spec, records)
    ):
        # Some other system answers, such as the old one or that of an installer.
        decision = Install("was not installed by the last update", cycle=state.power_on)
    if isinstance(decision, Keep):
        ctx.run.progress(f"{spec.host}: {decision.reason}")
        return False
    if isinstance(decision, Install):
        refuse_lower_generation(ctx, spec, records)
    _set_device(ctx, spec, records, state, decision)
    return True


def _lacks_new_system(ctx: Context, spec: MachineSpec, records: HostRecords) -> bool:
    """Return True if an armed installation is known not to have finished."""
    if spec.install:
        return not is_installed(ctx, spec)
    record = records.read(spec.host)
    return record is not None and record.withdrawn


def refuse_lower_generation(ctx: Context, spec: MachineSpec, records: HostRecords) -> None:
    """Cancel an installation whose generation was taken back in the settings.

    :raises HostError: it was.
    """
    wanted = ctx.fleet.hosts.get(spec.host)
    if wanted is None or wanted.generation >= spec.generation:
        return
    if is_over_ssh(ctx, spec):  # its task stays, because only that knows the RAM system
        raise HostError(
            f"generation {spec.generation} was begun over SSH, but the configuration has {wanted.generation}",
            fault=HostFault.NOT_READY,
            host=spec.host,
            next_step=f"{continue_installation(spec.host, spec.generation)}. Do not restart a server that waits in the "
            f"RAM system. If its old system runs, you can instead remove {spec.host} from its pool for one update",
        )
    if spec.bmc:
        with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
            bmc.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
    remove_left_medium(ctx, spec, records)
    cancel_install(ctx, spec)
    records.note_missed(spec.host, spec.incarnation)
    raise HostError(
        f"generation {spec.generation} was begun and is not installed, but the configuration has {wanted.generation}",
        fault=HostFault.NOT_READY,
        host=spec.host,
        next_step=f"remove {spec.host} from its pool, run `pulumi up`, and add it again with generation 0, which uses "
        "the "
        f"system that it has. To install it instead, set `hosts.{spec.host}.generation: {spec.generation}` in the "
        "stack "
        "file, which erases its disks",
    )


def power_first(ctx: Context, spec: MachineSpec, records: HostRecords) -> str:
    """Switch the power for the first boot. An installation that an earlier run has lost is armed again before.

    :returns: the power state, `on` or `off`.
    :raises HostError: as :func:`arm_boot`.
    """
    if is_over_ssh(ctx, spec):
        return keep_power(ctx, spec, records, moved=False)
    before = records.read(spec.host)
    if before and before.armed == spec.incarnation:
        refuse_lower_generation(ctx, spec, records)
        missed = before.missed == spec.incarnation and not still_installs(ctx, spec)
        if missed or is_dropped(ctx, spec) or _was_interrupted(ctx, spec, before):
            boot_again(ctx, spec, records)
            records.note_boot(spec.host, spec.incarnation, installing=True)
    return reach_power(ctx, spec, records)


def _was_interrupted(ctx: Context, spec: MachineSpec, before: HostRecord) -> bool:
    """Return True if a host that is wanted off has used its network boot, and installs no more.

    One that is wanted on is checked by :func:`metalswarm.machine.lifecycle.begin_incarnation`.

    :param before: its record. Once it was switched on, its installation may go on as long as it runs.
    """
    if spec.power is PowerState.ON or spec.bmc is None or still_installs(ctx, spec):
        return False
    if before.prepared and medium_service(ctx, spec):
        return False  # The BMC gets the virtual CD only with the power command.
    with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        return not bmc.boot_device().installs and not (before.started and bmc.power() is Power.ON)


def still_installs(ctx: Context, spec: MachineSpec) -> bool:
    """Return True if an installation needs more time than the last run had. Somebody may have switched it off."""
    if spec.bmc is None or not is_underway(ctx, spec) or is_off(ctx, spec.bmc):
        return False
    again = f"`metalswarm power {spec.host} off --hard`"
    ctx.run.progress(f"{spec.host}: its installation is still running; to start it again, run {again}")
    return True


def disarm_boot(
    ctx: Context, spec: MachineSpec, records: HostRecords, *, installed: int, superseded: bool, guid: str = ""
) -> None:
    """End an incarnation: reset the boot device, and update or delete the host records.

    If another server replaces the host, the old server is switched off instead.

    :param installed: last reported generation of this incarnation.
    :param superseded: another incarnation in this stack follows.
    :param guid: GUID of its machine; empty if unknown.
    :raises BmcError: the BMC does not answer, unless the inventory sets `lost: true`.
    """
    if ctx.is_replaced(spec.host):
        retire_metal(ctx, spec, guid)
        records.forget(spec.host)
        return
    death = ctx.fencing.known(spec.host)
    if death is not None and death.other_system and not superseded:
        ctx.run.progress(f"{spec.host}: {death.how}; its boot device is not changed")
    elif spec.bmc and not spec.lost:
        with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
            seen = bmc.guid()
            if superseded:
                # The next incarnation may install the machine.
                _check_same(ctx, spec, guid, seen)
            if other_bmc(guid, seen, address=spec.bmc.address):
                ctx.run.progress(f"{spec.host}: the BMC at {spec.bmc.address} belongs to another machine; left alone")
            else:
                bmc.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
        remove_left_medium(ctx, spec, records)
    if superseded:
        records.note_installed(spec.host, installed)
    else:
        refuse_abandoning(ctx, spec)
        cancel_install(ctx, spec)
        records.forget(spec.host)


def lasting_device(ctx: Context, spec: MachineSpec, bmc: BmcAddress) -> str:
    """Read the lasting boot device. A pending one-shot override counts as `default`.

    A boot mode that differs from the wanted one is added, so that it shows as drift.
    """
    with ctx.bmcs.open(bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as session:
        device = session.boot_device()
    if device.once or device.target is BootTarget.DEFAULT:
        return "default"
    if device.has_mode(spec.efi):
        return device.target.value
    mode = "no mode" if device.efi is None else (FirmwareMode.UEFI if device.efi else FirmwareMode.LEGACY).value
    return f"{device.target.value} ({mode})"


def _check_same(ctx: Context, spec: MachineSpec, known: str, seen: str) -> None:
    assert spec.bmc is not None
    other = other_bmc(known, seen, address=spec.bmc.address)
    if other is None:
        return
    if waives(ctx.fleet.overrides_of(spec.host), Rule.IDENTITY):
        ctx.run.progress(f"{spec.host}: identity overridden: {other.reason}")
        return
    raise other_machine_error(spec.host, spec.assignment, other.reason, guid=seen)


def _set_device(
    ctx: Context, spec: MachineSpec, records: HostRecords, state: BootState, decision: Decision
) -> tuple[bool, str]:
    """Set the boot device that was decided on. Return True for an install, and the BMC's GUID."""
    if isinstance(decision, Refuse):
        raise HostError(
            decision.reason, fault=HostFault.NOT_OURS, host=spec.host, seen=_seen(state), next_step=decision.next_step
        )
    installing = isinstance(decision, Install)
    what = f": installing {spec.install or ''}".rstrip() if installing else ""
    ctx.run.progress(f"{spec.host}: {decision.reason}{what}")
    if installing and state.armed:
        remove_left_medium(ctx, spec, records)
    if installing and state.over_ssh:
        begin_over_ssh(ctx, spec)
        records.note_start(spec.host)
    if spec.bmc is None:
        return installing, ""
    if installing and not state.over_ssh:
        guid = boot_installer(ctx, spec, is_up=not isinstance(state.marker, MissingMarker))
        records.note_prepared(spec.host)
        return True, guid
    with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        if not state.is_installing:  # its firmware may not have used the network boot yet
            request_boot(ctx, bmc, spec, BootTarget(spec.boot_device.value), once=False)
        return installing, bmc.guid()


def _probe(ctx: Context, spec: MachineSpec) -> None:
    """Boot from disk once. Wait until a system answers or the probe's deadline has passed."""
    assert spec.bmc is not None
    with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.power)) as bmc:
        bmc.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
        switch_on(ctx, spec.host, bmc)

    def answer() -> bool | Pending:
        return Pending("nothing answers") if observe_marker(ctx, spec.access) is MissingMarker.UNREACHABLE else True

    try:
        wait_until(
            "a system on the host's disk answers (checked before an install)",
            answer,
            deadline=ctx.run.deadline(ctx.fleet.deadlines.probe),
            fault=HostFault.TIMEOUT,
            host=spec.host,
        )
    except HostError as error:
        # No answer is a valid result of the probe.
        if error.fault is not HostFault.TIMEOUT:
            raise


def _installed(state: BootState) -> int:
    if isinstance(state.marker, MissingMarker):
        return state.remembered or 0
    return state.marker.generation if state.marker.owner == state.owner else 0


def _seen(state: BootState) -> str:
    power = "on" if state.power_on else "off"
    if isinstance(state.marker, MissingMarker):
        return f"power {power}, ownership marker {state.marker.value}"
    return (
        f"power {power}, ownership marker of {state.marker.owner}, incarnation {state.marker.incarnation} "
        f"({state.marker.state})"
    )
