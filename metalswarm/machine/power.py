"""Chassis power of an incarnation."""

from contextlib import nullcontext
from dataclasses import replace

from metalswarm.actions import Action, Verb
from metalswarm.advice import by_bmc
from metalswarm.bmc.interface import Bmc, BootTarget, Power, restoring
from metalswarm.context import Context, FencedHost
from metalswarm.errors import BmcError, HostError, HostFault, MetalError
from metalswarm.host.marker import Marker, MarkerState
from metalswarm.machine.boot_device import boots_installer, remove_network_boot, request_boot, request_network_boot
from metalswarm.machine.console_log import showing_console
from metalswarm.machine.identity import other_machine, refuse_other_machine
from metalswarm.machine.install import await_install, begin_over_ssh, boot_installer, end_install
from metalswarm.machine.media import booting_from_medium, medium_service
from metalswarm.machine.observe import LOOK, netboot_tried, observe_marker, own_power
from metalswarm.machine.over_ssh import FIRST_LOGIN_SECONDS, expecting_new_system, is_over_ssh
from metalswarm.machine.plan import MissingMarker, possible_action
from metalswarm.machine.spec import MachineSpec
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.sections.installation import BootSpec
from metalswarm.settings.spec import OnLeave, PowerState
from metalswarm.stored.host_records import HostRecord, HostRecords
from metalswarm.wait import Pending, wait_until


def power_off_seconds(ctx: Context) -> float:
    """Return the longest time for a power off: the system shuts down, else its power is cut."""
    return ctx.fleet.deadlines.power + ctx.fleet.deadlines.shutdown


def switch_on(ctx: Context, host: str, bmc: Bmc) -> None:
    ctx.run.record(Action(Verb.POWER_ON, host))
    bmc.power_on()


def switch_off(ctx: Context, host: str, bmc: Bmc, *, soft: bool = True) -> None:
    """Switch a host off.

    :param soft: first let its system shut down, for at most the deadline `shutdown`.
    """
    ctx.run.record(Action(Verb.POWER_OFF, host))
    bmc.power_off(soft=ctx.fleet.deadlines.shutdown if soft else 0)


def _visit_seconds(ctx: Context, spec: MachineSpec) -> float:
    return power_off_seconds(ctx) if spec.power is PowerState.OFF else ctx.fleet.deadlines.power


def read_power(ctx: Context, bmc: BmcAddress) -> str:
    """Read the power state: `on` or `off`."""
    with ctx.bmcs.open(bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as session:
        return session.power().value


def keep_power(ctx: Context, spec: MachineSpec, records: HostRecords, *, moved: bool) -> str:
    """Correct the power state of a running incarnation.

    A network boot that somebody else has left in the BMC is removed before, because it could install the host.

    :param moved: the BMC's address or login has changed since the last run. The state is only reported; the next run
        corrects it, after the BMC's identity is confirmed.
    :returns: the power state, `on` or `off`.
    """
    if spec.bmc is None:
        return PowerState.ON.value
    with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(_visit_seconds(ctx, spec))) as bmc:
        now = bmc.power()
        if moved or now.value == spec.power.value:
            return now.value
        refuse_other_machine(ctx, spec.bmc, bmc)
        if now is Power.OFF:
            record = records.read(spec.host)
            if bmc.boot_device().installs and not (record and record.armed == spec.incarnation):
                ctx.run.progress(f"{spec.host}: its BMC had a pending network boot, which was removed")
                request_boot(ctx, bmc, spec, BootTarget(spec.boot_device.value), once=False)
            switch_on(ctx, spec.host, bmc)
        else:
            switch_off(ctx, spec.host, bmc)
    return spec.power.value


def reach_power(ctx: Context, spec: MachineSpec, records: HostRecords) -> str:
    """Switch the host for its incarnation's first boot: on, off, or through a prepared install.

    A running host is switched off only for a pending network boot, which
    :func:`metalswarm.machine.boot.arm_boot` has set. A host that an interrupted run has started for this installation
    keeps running: the boot may be under way, even if the BMC still shows the override. A host that is wanted off is
    first installed to the end.

    :returns: the power state, `on` or `off`.
    """
    if spec.bmc is None:
        return PowerState.ON.value
    record = records.read(spec.host)
    begun = record if record and record.armed == spec.incarnation else None
    boot = medium_service(ctx, spec) if begun and begun.prepared else None
    if boot and not (begun and begun.started and read_power(ctx, spec.bmc) == Power.ON):
        _start_from_medium(ctx, boot, spec, records)
        armed = True
    else:
        armed = _start_first_boot(ctx, spec, records, begun)
    if begun:
        records.note_on(spec.host)
    if spec.power is PowerState.OFF and (armed or begun):
        try:
            _await_fresh_system(ctx, spec)
        except HostError:
            if begun:
                records.note_missed(spec.host, spec.incarnation)
            raise
        with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(power_off_seconds(ctx))) as bmc:
            switch_off(ctx, spec.host, bmc)
        records.write(spec.host, HostRecord(spec.generation))
    return spec.power.value


def _start_from_medium(ctx: Context, boot: BootSpec, spec: MachineSpec, records: HostRecords) -> None:
    assert spec.bmc is not None
    records.note_medium(spec.host)
    try:
        with (
            booting_from_medium(ctx, boot, spec),
            ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.power)) as bmc,
        ):
            if bmc.power() is Power.ON:
                switch_off(ctx, spec.host, bmc, soft=False)
            records.note_start(spec.host)
            switch_on(ctx, spec.host, bmc)
            records.note_on(spec.host)
    except MetalError:
        records.note_missed(spec.host, spec.incarnation)
        raise


def _start_first_boot(ctx: Context, spec: MachineSpec, records: HostRecords, begun: HostRecord | None) -> bool:
    """Switch the power, and withdraw a network boot if that fails. Return True if one has started."""
    assert spec.bmc is not None
    is_own_bmc = False
    try:
        with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(_visit_seconds(ctx, spec))) as bmc:
            refuse_other_machine(ctx, spec.bmc, bmc)
            is_own_bmc = True
            return _switch_for_first_boot(ctx, spec, bmc, records, begun)
    except BmcError:
        if is_own_bmc and begun and begun.prepared:
            _withdraw_installation(ctx, spec, records)
        raise


def _withdraw_installation(ctx: Context, spec: MachineSpec, records: HostRecords) -> None:
    """Remove the network boot after a failed power command, so that a later start does not erase the host."""

    def note_if_unused(bmc: Bmc) -> bool:
        record = records.read(spec.host)
        if record and record.started and bmc.power() is Power.ON:
            return False  # Only the answer was lost, and the installation is under way.
        records.note_withdrawn(spec.host, spec.incarnation)
        return True

    if spec.install:
        records.note_missed(spec.host, spec.incarnation)  # The next run asks the boot service how far it came.
        remove_network_boot(ctx, spec)
    else:
        remove_network_boot(ctx, spec, confirm=note_if_unused)


def _switch_for_first_boot(
    ctx: Context, spec: MachineSpec, bmc: Bmc, records: HostRecords, begun: HostRecord | None
) -> bool:
    """Send the power commands of :func:`reach_power`. Return True if they start a network boot.

    :param begun: the host's record, if this incarnation's installation is armed.
    """
    now = bmc.power()
    if begun and begun.started and now is Power.ON:
        return False
    if begun and begun.prepared:
        request_network_boot(ctx, bmc, spec)
        armed = boots_installer(bmc.boot_device(), spec)
    else:
        armed = bmc.boot_device().installs
    if now is Power.ON and armed:
        switch_off(ctx, spec.host, bmc, soft=False)
        now = Power.OFF
    if now is Power.OFF and (armed or spec.power is PowerState.ON):
        if begun:
            # Before the command, because its answer may be lost. A host that is on later was started by it.
            records.note_start(spec.host)
        switch_on(ctx, spec.host, bmc)
    elif now is Power.ON and spec.power is PowerState.OFF and not begun:
        switch_off(ctx, spec.host, bmc)
    return armed


def release_power(ctx: Context, spec: MachineSpec, what: OnLeave) -> None:
    """Switch the chassis of a host that leaves, as `on_leave` or `on_destroy` says.

    A host with another system is left alone, because it may have another owner.

    :param what: keep the power, switch it off (soft, then hard), or reinstall the host and leave it running.
    :raises BmcError: the BMC does not answer, unless the inventory sets `lost: true`.
    :raises HostError: NOT_OURS: the BMC that should reinstall the host belongs to another machine.
    """
    if possible_action(ctx.fleet, spec, what) is OnLeave.KEEP:
        return
    death = ctx.fencing.known(spec.host) or _find_other_system(ctx, spec)
    if death is not None and death.other_system:
        ctx.run.progress(f"{spec.host}: {death.how}; its power is not changed")
    elif what is OnLeave.REINSTALL and is_over_ssh(ctx, spec):
        begin_over_ssh(ctx, spec, again=True)
        _await_fresh_system(ctx, spec)
    else:
        _release_by_bmc(ctx, spec, what)


def _find_other_system(ctx: Context, spec: MachineSpec) -> FencedHost | None:
    """Look at a spare that should be off. An older state may still have it, after another stack has taken it over.

    Other hosts need no look, because the deletion of their `HostReady` has read the ownership marker.
    """
    if spec.power is PowerState.ON or spec.bmc is None or own_power(ctx, spec.bmc) is not Power.ON:
        return None
    marker = observe_marker(ctx, spec.access)
    if marker is MissingMarker.ABSENT:
        how = "was switched on outside this stack, and runs a system without its ownership marker"
    elif isinstance(marker, Marker) and marker.owner != spec.owner and marker.state is MarkerState.CLAIMED:
        how = f"belongs to {marker.owner} now"
    else:
        return None
    other = FencedHost(how, proven=False, other_system=True)
    ctx.fencing.note(spec.host, other)
    return other


def _release_by_bmc(ctx: Context, spec: MachineSpec, what: OnLeave) -> None:
    assert spec.bmc is not None
    with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(power_off_seconds(ctx))) as bmc:
        other = other_machine(ctx, spec.bmc, bmc, erases=what is OnLeave.REINSTALL)
        if what is OnLeave.OFF:
            if other:
                ctx.run.progress(f"{spec.host}: {other}; its power is not changed")
            else:
                switch_off(ctx, spec.host, bmc)
            return
    if other:
        raise HostError(
            f"{other}, so it is not reinstalled",
            fault=HostFault.NOT_OURS,
            host=spec.host,
            next_step=f"give the BMC of {spec.host} its former address. To remove the host without erasing its disks, "
            f"set `hosts.{spec.host}.lost: true` in the inventory",
        )
    _reinstall(ctx, spec, spec.bmc)


def _reinstall(ctx: Context, spec: MachineSpec, address: BmcAddress) -> None:
    boot_installer(ctx, spec)
    boot = medium_service(ctx, spec)
    try:
        with (
            booting_from_medium(ctx, boot, spec) if boot else nullcontext(),
            ctx.bmcs.open(address, deadline=ctx.run.deadline(power_off_seconds(ctx))) as bmc,
        ):
            request_network_boot(ctx, bmc, spec)
            if bmc.power() is Power.ON:
                bmc.power_cycle()
            else:
                switch_on(ctx, spec.host, bmc)
    except BmcError:
        remove_network_boot(ctx, spec)
        raise
    _await_fresh_system(ctx, spec)


def _await_fresh_system(ctx: Context, spec: MachineSpec) -> None:
    with showing_console(ctx, spec.bmc):
        _await_answer(ctx, spec)


def _await_answer(ctx: Context, spec: MachineSpec) -> None:
    access = spec.access
    if spec.install:
        access = replace(access, host_key=await_install(ctx, spec).host_key)

    def fresh() -> bool | Pending:
        seen = observe_marker(ctx, access)
        if seen is MissingMarker.ABSENT:
            return True
        return Pending(f"the old incarnation {seen.incarnation}" if isinstance(seen, Marker) else "SSH does not answer")

    if is_over_ssh(ctx, spec):
        with expecting_new_system(spec.host):
            ctx.ssh.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.boot), auth_grace=FIRST_LOGIN_SECONDS)
    wait_until(
        "the newly installed system answers",
        fresh,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.boot),
        fault=HostFault.TIMEOUT,
        tried=(netboot_tried(spec), "power"),
        next_step=f"run the same command again, which repeats the network boot. If it fails again, {LOOK}. "
        + by_bmc(spec.host),
        interval=2.0,
        host=spec.host,
    )
    if spec.install:
        end_install(ctx, spec, access)


def settle_restore(ctx: Context, spec: MachineSpec, *, moved: bool = False) -> str | None:
    """Set the power restore policy if it differs, and read it back. None if the settings have none.

    :param moved: the BMC's address has changed since the last run; only report the policy.
    :raises BmcError: the BMC does not support the policy or did not store it.
    """
    if spec.bmc is None or spec.power_restore is None:
        return None
    with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        policy = restoring(bmc, spec.bmc)
        now = policy.power_restore()
        if now is spec.power_restore or moved:
            return now.value if now else "unknown"
        refuse_other_machine(ctx, spec.bmc, bmc)
        policy.set_power_restore(spec.power_restore)
    ctx.run.progress(f"{spec.host}: power restore policy set to {spec.power_restore}")
    return spec.power_restore.value


def read_restore(ctx: Context, spec: MachineSpec) -> str | None:
    """Read the power restore policy as in the settings, or `unknown`. None if the settings have none."""
    return settle_restore(ctx, spec, moved=True)
