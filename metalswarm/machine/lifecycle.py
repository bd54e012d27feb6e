"""Start and end of a machine incarnation: make its system ready, and release the host."""

from contextlib import nullcontext
from dataclasses import dataclass, replace
from functools import partial

from metalswarm.advice import unreachable_leaver
from metalswarm.bmc.interface import BootTarget, Power
from metalswarm.context import Context, FencedHost
from metalswarm.errors import SILENT, BmcError, HostError, HostFault
from metalswarm.host.marker import Marker, MarkerState
from metalswarm.host.plan import prove_new_incarnation
from metalswarm.host.ready import make_ready, release_host
from metalswarm.host.spec import ReadyResult, ReadySpec
from metalswarm.machine.boot import boot_again, refuse_lower_generation, still_installs
from metalswarm.machine.boot_device import request_boot
from metalswarm.machine.console_log import showing_console
from metalswarm.machine.fencing import OFF
from metalswarm.machine.install import Installed, await_install, end_install, is_armed, is_dropped
from metalswarm.machine.observe import is_off, observe_marker, own_power, tell_netboot
from metalswarm.machine.over_ssh import expecting_new_system, is_over_ssh
from metalswarm.machine.plan import MissingMarker
from metalswarm.machine.power import reach_power
from metalswarm.machine.spec import MachineSpec
from metalswarm.settings.access import Access, BmcAddress
from metalswarm.stored.host_records import HostRecord, HostRecords

# Short looks in a destroy. If they prove nothing, the usual deadlines follow.
_SSH_SECONDS = 2.0
_BMC_SECONDS = 5.0


def begin_incarnation(
    ctx: Context, access: Access, spec: ReadySpec, records: HostRecords, chassis: MachineSpec | None = None
) -> ReadyResult:
    """Make the host ready, verify a due reinstall, and update the host records.

    :param chassis: given for an incarnation that was never ready. If its system did not answer in an earlier run, its
        first boot is repeated before waiting.
    :raises HostError: see :func:`make_ready`. OLD_SYSTEM: an install was due, but the old system answers.
    """
    if chassis:
        before = _take_over_installation(ctx, chassis, spec, records)
        report = _FirstBoot(ctx, chassis, spec, records, before).await_ready(access)
    else:
        before = records.read(spec.host)
        report = make_ready(ctx, access, spec, prove=partial(_prove_reinstall, spec, before))
    ctx.fencing.forget(spec.host)
    entry = HostRecord(
        report.generation, machine_id=report.machine_id, host_key=report.host_key, hardware=dict(report.hardware)
    )
    records.write(spec.host, entry.after(before))
    return report


def _take_over_installation(
    ctx: Context, chassis: MachineSpec, spec: ReadySpec, records: HostRecords
) -> HostRecord | None:
    """Return the host's record, completed if another workstation has begun this installation and not seen its end."""
    record = records.read(spec.host)
    if (record is None or record.armed != spec.incarnation) and is_armed(ctx, chassis):
        records.note_boot(spec.host, spec.incarnation, installing=True)
        records.note_missed(spec.host, spec.incarnation)
        return records.read(spec.host)
    return record


def _prove_reinstall(spec: ReadySpec, before: HostRecord | None, report: ReadyResult) -> None:
    if before is not None and before.machine_id and (before.wipe or before.installed < spec.generation):
        old = replace(report, machine_id=before.machine_id, host_key=before.host_key)
        prove_new_incarnation(old, report, host=spec.host)


@dataclass(frozen=True)
class _FirstBoot:
    """The boot of an incarnation that was never ready.

    :ivar before: the host's record when the wait began.
    """

    ctx: Context
    chassis: MachineSpec
    spec: ReadySpec
    records: HostRecords
    before: HostRecord | None

    def await_ready(self, access: Access) -> ReadyResult:
        ctx, chassis = self.ctx, self.chassis
        installing = self._may_be_unfinished() if is_over_ssh(ctx, chassis) else self._repeat_missed_boot()
        installed = None
        with showing_console(ctx, chassis.bmc):
            if installing and chassis.install:
                installed = self._await_boot_service()
                access = replace(access, host_key=installed.host_key)
            with expecting_new_system(chassis.host) if installed and is_over_ssh(ctx, chassis) else nullcontext():
                report = self._await_system(access, installed, installing=installing)
        if installing and chassis.bmc:
            _settle_boot(ctx, chassis, chassis.bmc)
        if installed:
            end_install(ctx, chassis, access)
            return replace(report, identified_by=installed.identified_by, warnings=installed.warnings + report.warnings)
        return report

    def _may_be_unfinished(self) -> bool:
        """Return False if the record has the new system. Another workstation may have begun it and left none here."""
        before = self.before
        if before and before.installed >= self.spec.generation and not (before.armed or before.wipe):
            return False
        refuse_lower_generation(self.ctx, self.chassis, self.records)
        return True

    def _repeat_missed_boot(self) -> bool:
        """Boot again if an earlier run has waited in vain. Return True if an installation is under way."""
        ctx, chassis = self.ctx, self.chassis
        if self.before is None:
            return False
        installing = self.before.armed == self.spec.incarnation
        if installing and is_dropped(ctx, chassis):
            # Also for the next run, if this one ends before the machine boots.
            self._note_missed()
            return self._boot_again()
        if self.before.missed == self.spec.incarnation and not still_installs(ctx, chassis):
            self._boot_again()
        return installing

    def _boot_again(self) -> bool:
        """Return False if no boot is needed, because the new system answers."""
        if not boot_again(self.ctx, self.chassis, self.records):
            return False
        reach_power(self.ctx, self.chassis, self.records)
        return True

    def _await_boot_service(self) -> Installed:
        try:
            return await_install(self.ctx, self.chassis)
        except HostError:
            self._note_missed()
            raise

    def _await_system(self, access: Access, installed: Installed | None, *, installing: bool) -> ReadyResult:
        # A host key from the boot service is proof enough: the connection checks it.
        old_system = None if installed else self.before
        try:
            return make_ready(self.ctx, access, self.spec, prove=partial(_prove_reinstall, self.spec, old_system))
        except HostError as error:
            if error.fault not in (*SILENT, HostFault.OLD_SYSTEM):
                raise
            self._note_missed()
            _add_power_state(self.ctx, self.chassis, error, installing=installing)
            if not self.spec.generation and error.next_step:
                error.next_step += (
                    f". If it has no system yet, set `hosts.{self.spec.host}.generation: 1` in the stack file, which "
                    "installs one and erases its disks"
                )
            if installing and not installed and self.chassis.bmc:
                tell_netboot(self.chassis, error)
            raise

    def _note_missed(self) -> None:
        self.records.note_missed(self.spec.host, self.spec.incarnation)


def end_incarnation(
    ctx: Context,
    access: Access,
    spec: ReadySpec,
    records: HostRecords,
    *,
    machine_id: str,
    wipe: bool,
    bmc: BmcAddress | None,
    lost: bool,
) -> None:
    """Release the host for its next incarnation or owner.

    The ownership marker of a switched-off host stays on its disk; the host records have the current state.

    :param access: with the host key of the ending incarnation.
    :param machine_id: machine id of its system. Machine id and host key must differ after a reinstall.
    :param wipe: the next incarnation must start with an install.
    :raises HostError: the host cannot be reached and may be on, so its marker would stay valid.
    """
    # Another workstation may have started this incarnation, so the arguments come from the state. The local record may
    # be older.
    if ctx.is_replaced(spec.host):
        # The record describes the old server. Nothing is known about the new server's disks.
        records.forget(spec.host)
        _release_former(ctx, access, spec)
        return
    known = records.read(spec.host)
    installed = max(known.installed if known else 0, spec.generation)
    entry = HostRecord(installed, wipe=wipe, machine_id=machine_id, host_key=access.host_key or "")
    records.write(spec.host, entry.after(known))
    if lost:
        return
    death = ctx.fencing.known(spec.host)
    if death is not None:
        death.check_left(spec.host)
        # Like in its cluster: the marker stays on the disk, or is gone with the system.
        ctx.run.progress(f"{spec.host}: {death.how}; its ownership marker is not changed")
        return
    try:
        release_host(ctx, access, spec, wipe=wipe)
    except HostError as error:
        if error.fault in SILENT and bmc is not None and is_off(ctx, bmc):
            ctx.run.progress(f"{spec.host}: is off; its ownership marker stays on its disk")
            return
        error.next_step = unreachable_leaver(spec.host)
        raise


def find_end(ctx: Context, access: Access, incarnation: str, *, destroys: bool = False) -> str:
    """Return how an incarnation ended, if the host's ownership marker proves it. Return an empty string otherwise.

    After a killed run, the state still has resources that the run removed. The host may have another incarnation or
    another owner by now, and its new services must stay. The host records say the same, but only on one workstation.

    :param access: with the host key of the incarnation.
    :param destroys: a silent host counts as fenced at once if its own BMC reports power off, so no step waits for it.
        Not in an update, because a host in a power cycle would return to a cluster that still exists.
    """
    host, facts = access.host, ctx.fleet.facts(access.host)
    if ctx.is_replaced(host) or ctx.fencing.known(host) or (facts is not None and facts.given_up):
        return ""
    marker: Marker | MissingMarker = MissingMarker.UNREACHABLE
    if destroys and facts is not None and facts.bmc is not None:
        marker = observe_marker(ctx, access, deadline=ctx.run.deadline(_SSH_SECONDS))
        silent = marker is MissingMarker.UNREACHABLE
        if silent and own_power(ctx, facts.bmc, deadline=ctx.run.deadline(_BMC_SECONDS)) is Power.OFF:
            ctx.fencing.note(host, OFF)
            return ""
    if marker is MissingMarker.UNREACHABLE:
        marker = observe_marker(ctx, access)
    if marker is MissingMarker.ABSENT:
        # A reinstalled system has another host key.
        marker = observe_marker(ctx, replace(access, host_key=None))
    if isinstance(marker, MissingMarker):
        return ""
    if marker.owner != ctx.fleet.owner:
        if marker.state is MarkerState.RELEASED:
            return ""
        ctx.fencing.note(host, FencedHost(f"belongs to {marker.owner} now", proven=False, other_system=True))
        return f"belongs to {marker.owner} now"
    if marker.incarnation != incarnation:
        return f"has incarnation {marker.incarnation} already"
    return "was released already" if marker.state is MarkerState.RELEASED else ""


def _release_former(ctx: Context, access: Access, spec: ReadySpec) -> None:
    """Release the old server's ownership marker for the server's next user, if it still answers."""
    try:
        release_host(ctx, access, spec, wipe=True)
    except HostError as error:
        if not ctx.is_gone(spec.host, error):
            raise
        ctx.run.progress(f"{spec.host}: the old system does not answer; its ownership marker stays on its disk")


def _settle_boot(ctx: Context, spec: MachineSpec, bmc: BmcAddress) -> None:
    """Set the lasting boot device after an install.

    Some BMCs keep the one-shot network boot and would use it again at the next power on.
    """
    lasting = BootTarget(spec.boot_device.value)
    with ctx.bmcs.open(bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as session:
        if session.boot_device().once or lasting is not BootTarget.DEFAULT:
            request_boot(ctx, session, spec, lasting, once=False)


def _add_power_state(ctx: Context, chassis: MachineSpec, error: HostError, *, installing: bool) -> None:
    """Add the BMC's power state to the error, to tell a dark machine from a hanging system.

    :param installing: add the boot device too. A pending one-shot override means that the firmware never used it.
    """
    if chassis.bmc is None or error.fault not in SILENT:
        return
    try:
        with ctx.bmcs.open(chassis.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as session:
            found = f"chassis power is {session.power()}"
            if installing:
                found += f", boot device {session.boot_device()}"
    except BmcError as silent:
        found = f"its BMC: {silent.what}"
    error.seen = f"{error.seen}; {found}" if error.seen else found
