"""Installation of a host's system by the boot service: arm it, wait for it, and end it."""

import secrets
from dataclasses import dataclass, replace

from metalswarm.actions import Action, Verb
from metalswarm.bmc.interface import Bmc, HasIdentifiers, HasMailbox
from metalswarm.bmc.mailbox import Mailbox, new_secret
from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError, HostFault, SettingsError
from metalswarm.machine.bios import stage_bios
from metalswarm.machine.boot_device import remove_network_boot, request_installer
from metalswarm.machine.media import check_medium, medium_service, removal_advice, remove_medium
from metalswarm.machine.over_ssh import SshInstall, is_over_ssh
from metalswarm.machine.reports import await_report
from metalswarm.machine.spec import MachineSpec
from metalswarm.netboot.armed import Report, arm_task, forget_task, has_task, has_task_of, keep_task, read_reports
from metalswarm.netboot.boot_host import ensure_service, keep_serving
from metalswarm.netboot.seed import answers, network_config, user_data
from metalswarm.netboot.task import Event, InstallTask
from metalswarm.settings.access import Access, BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import correction
from metalswarm.settings.sections.installation import BootMethod, BootSpec, InstallSpec, System
from metalswarm.ssh.keys import authorized_keys

_SYNC_SECONDS = 120.0
_ON_MEDIUM = "its virtual CD"


@dataclass(frozen=True)
class Installed:
    """Result of an installation.

    :ivar host_key: SSH host key of the new system.
    :ivar identified_by: how the machine was known.
    :ivar warnings: for the operator, each with the host's name.
    """

    host_key: str
    identified_by: str
    warnings: tuple[str, ...] = ()


def boot_installer(ctx: Context, spec: MachineSpec, *, is_up: bool = True) -> str:
    """Prepare one network boot that installs the host. The caller switches the power.

    With a boot service, it gets the task, and the BMC a secret by which the machine proves itself.

    :param is_up: False if the host is off or silent, or runs a system that is not ours.
    :returns: GUID of the BMC's machine; empty if unknown.
    :raises PlanRefused: the host has the only copy of a volume.
    """
    assert spec.bmc is not None
    ctx.before_erase(ctx, spec.host, spec.access if is_up else None)
    if spec.install:
        # Before the BMC is told, because a boot host that does not answer is the most frequent fault.
        boot, system = _service(ctx, spec), _system(ctx, spec.host, spec.install)
        task = _task(ctx, spec, spec.install, system, boot)
        ensure_service(ctx, boot, [*ctx.fleet.images(boot), system])
    _stage_bios(ctx, spec)
    if medium_service(ctx, spec):
        return _arm_for_medium(ctx, spec, boot, task)
    if spec.install:
        task = _with_identity(ctx, spec.bmc, task)
    with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        guid = bmc.guid()
        ctx.run.record(Action(Verb.INSTALL, spec.host))
        request_installer(ctx, bmc, spec)
    if spec.install:
        try:
            arm_task(ctx, boot, task, spec.access.own_address)
        except BaseException:
            remove_network_boot(ctx, spec)
            raise
    return guid


def _stage_bios(ctx: Context, spec: MachineSpec) -> None:
    if spec.bmc and (wanted := ctx.fleet.hosts.get(spec.host)) and stage_bios(ctx, spec.bmc, wanted.bios):
        ctx.run.record(Action(Verb.CHANGE_BIOS, spec.host))


def prepare_over_ssh(ctx: Context, spec: MachineSpec) -> SshInstall:
    """Start the boot service of a host that is installed over SSH. Does not contact the host."""
    assert spec.install is not None
    boot, system = _service(ctx, spec), _system(ctx, spec.host, spec.install)
    task = _task(ctx, spec, spec.install, system, boot)
    ensure_service(ctx, boot, [*ctx.fleet.images(boot), system])
    return SshInstall(ctx, spec, boot, task)


def begin_over_ssh(ctx: Context, spec: MachineSpec, *, again: bool = False) -> None:
    """Start an installation from the running system; see :meth:`SshInstall.begin`."""
    prepare_over_ssh(ctx, spec).begin(again=again)
    _stage_bios(ctx, spec)


def _arm_for_medium(ctx: Context, spec: MachineSpec, boot: BootSpec, task: InstallTask) -> str:
    """Arm a task whose secret is on its virtual CD, which is inserted when the power is switched."""
    guid = check_medium(ctx, spec)
    ctx.run.record(Action(Verb.INSTALL, spec.host))
    arm_task(ctx, boot, replace(task, secret=new_secret(), secret_from=_ON_MEDIUM), spec.access.own_address)
    return guid


def _with_identity(ctx: Context, address: BmcAddress, task: InstallTask) -> InstallTask:
    """Leave a secret in the BMC, and return the task with what identifies its machine.

    This has a session of its own, because IPMI beside Redfish may use up the deadline.
    """
    secret = new_secret()
    with ctx.bmcs.open(address, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        stored = Mailbox(ctx.bmcs, address, bmc, ctx.run).write(secret)
        if not stored:
            task = _identified_by_mac(ctx, task, bmc)
    if address.protocol is BmcProtocol.AUTO and not isinstance(bmc, HasMailbox):
        # After a lost answer, the machine may read a secret that its BMC has not confirmed.
        return replace(task, secret=secret, secret_optional=not stored)
    return replace(task, secret=secret) if stored else task


def _identified_by_mac(ctx: Context, task: InstallTask, bmc: Bmc) -> InstallTask:
    """Return the task with MACs: those of the inventory, else those that the BMC lists.

    :raises HostError: neither has any.
    """
    if not task.macs and isinstance(bmc, HasIdentifiers):
        task = replace(task, macs=bmc.identifiers().macs)
    if not task.macs:
        raise HostError(
            "nothing identifies the machine when it boots: its BMC has no mailbox, and the inventory no `macs`",
            fault=HostFault.NOT_READY,
            host=task.host,
            next_step=f"add the MAC of the network card that boots to `hosts.{task.host}.macs` in the inventory",
        )
    ctx.run.progress(f"{task.host}: its BMC has no mailbox; MAC, serial number and UUID identify the machine")
    return task


def _service(ctx: Context, spec: MachineSpec) -> BootSpec:
    boot = ctx.fleet.boot_service(spec.access)
    if boot is None:
        raise HostError(
            "the configuration has no boot service for this host any more, and it needs one",
            fault=HostFault.NOT_READY,
            host=spec.host,
            next_step="restore `boot` in the stack file, and remove it after the hosts that it installs",
        )
    return boot


def _system(ctx: Context, host: str, install: InstallSpec) -> System:
    system = ctx.fleet.systems.get(install.system)
    if system is None:
        raise HostError(
            f"the configuration has no system {install.system} any more, and this host needs it",
            fault=HostFault.NOT_READY,
            host=host,
            next_step=f"restore `systems.{install.system}` in the stack file",
        )
    return system


def _public_keys(ctx: Context, spec: MachineSpec, system: System) -> str:
    """Return the lines of the new system's authorized_keys."""
    keys = authorized_keys(ctx.credentials.ssh_login(spec.access.key))
    if not keys or (system.installer and len(keys) > 1):
        name = f"metalswarm:ssh-{spec.access.key}"
        allowed = "one key or one CA, because an answer file takes one line" if keys else "a key in OpenSSH's format"
        raise SettingsError([f"{name}: has {len(keys)} public keys; allowed: {allowed}"], next_step=correction(name))
    return "\n".join(keys)


def _task(ctx: Context, spec: MachineSpec, install: InstallSpec, system: System, boot: BootSpec) -> InstallTask:
    public = _public_keys(ctx, spec, system)
    id_ = f"{spec.host}-{secrets.token_hex(8)}"
    return InstallTask(
        id=id_,
        host=spec.host,
        incarnation=spec.incarnation,
        macs=spec.macs,
        system=replace(system, answers=""),
        disk=install.disk,
        wipe=install.wipe,
        serial=spec.serial or "",
        uuid=spec.uuid or "",
        user_data="" if system.installer else user_data(spec.access, public, install.user_data),
        network_config="" if system.installer else network_config(spec.access, boot, install.user_data),
        answers=answers(spec.access, boot, public, system.answers, id_, system.installer) if system.installer else "",
        storage=install.storage,
        data_root=ctx.fleet.docker.data_root if install.storage else "",
        network=wanted.network if (wanted := ctx.fleet.hosts.get(spec.host)) else None,
    )


def await_install(ctx: Context, spec: MachineSpec) -> Installed:
    """Wait until the boot service has installed the host, and show what the machine reports.

    :raises HostError: NOT_READY with the machine's own reason; TIMEOUT: it did not finish within `deadlines.boot`.
    """
    if is_over_ssh(ctx, spec):
        installed = _outcome(spec, prepare_over_ssh(ctx, spec).finish())
        assert installed is not None
        return installed
    # Only Redfish may have been given a lasting network boot.
    may_last = spec.bmc is not None and spec.bmc.protocol is not BmcProtocol.IPMI

    def judge(reports: tuple[Report, ...]) -> Installed | None:
        nonlocal may_last
        if may_last and any(report.event == Event.STARTED for report in reports):
            may_last = not _remove_lasting_boot(ctx, spec)
        outcome = _outcome(spec, reports)
        if outcome and may_last and medium_service(ctx, spec):
            return replace(outcome, warnings=(*outcome.warnings, f"{spec.host}: {removal_advice(spec)}"))
        return outcome

    try:
        boot, what = _service(ctx, spec), "its system is installed"
        keep_task(ctx, boot, spec.host)
        return await_report(ctx, boot, spec.host, what, judge, bmc=spec.bmc, macs=spec.macs, access=spec.access)
    finally:
        if may_last:
            _remove_lasting_boot(ctx, spec)


def _remove_lasting_boot(ctx: Context, spec: MachineSpec) -> bool:
    """Keep the next boot out of the RAM system. A virtual CD is left only by a killed run, or by a busy BMC."""
    if boot := medium_service(ctx, spec):
        return remove_medium(ctx, boot, spec)
    return remove_network_boot(ctx, spec, lasting_only=True)


def _outcome(spec: MachineSpec, reports: tuple[Report, ...]) -> Installed | None:
    """Return the result of an installation; None until it has ended.

    :raises HostError: it has failed.
    """
    for report in reports:
        if report.event == Event.FAILED:
            raise HostError(
                f"the installation of {spec.install.system if spec.install else 'its system'} failed",
                fault=HostFault.NOT_READY,
                host=spec.host,
                seen=report.text,
                next_step="correct what the installer reports. The next run installs it again",
            )
        if report.event == Event.INSTALLED:
            started = next((each.text for each in reports if each.event == Event.STARTED), "")
            warnings = dict.fromkeys(f"{spec.host}: {each.text}" for each in reports if each.event == Event.WARNING)
            return Installed(report.text, started.partition("identified by ")[2], tuple(warnings))
    return None


def is_armed(ctx: Context, spec: MachineSpec) -> bool:
    """Return True if the boot service has a task for this incarnation, perhaps of another workstation."""
    boot = ctx.fleet.boot_service(spec.access)
    return spec.install is not None and boot is not None and has_task_of(ctx, boot, spec.host, spec.incarnation)


def is_dropped(ctx: Context, spec: MachineSpec) -> bool:
    """Return True if the boot service no longer has the host's armed task: it is new, or the machine never came.

    Otherwise this run takes the task over.
    """
    if spec.install is None:
        return False
    boot = _service(ctx, spec)
    keep_serving(ctx, boot)
    if not has_task(ctx, boot, spec.host):
        return not is_installed(ctx, spec)
    keep_task(ctx, boot, spec.host)
    return False


def is_underway(ctx: Context, spec: MachineSpec) -> bool:
    """Return True if the host has begun its installation, has not failed, and has reported not long ago.

    An installer with an answer file reports nothing for long, and a new system needs time for its first boot.
    """
    if spec.install is None:
        return False
    reports = read_reports(ctx, _service(ctx, spec), spec.host)
    events, patience = {report.event for report in reports}, ctx.fleet.deadlines.boot
    if Event.INSTALLED not in events:
        patience *= 2
    return Event.STARTED in events and Event.FAILED not in events and reports[-1].age < patience


def is_installed(ctx: Context, spec: MachineSpec) -> bool:
    """Return True if the host's last armed installation has ended well."""
    return any(report.event == Event.INSTALLED for report in read_reports(ctx, _service(ctx, spec), spec.host))


def read_progress(ctx: Context, access: Access) -> Report | None:
    """Return the last report of an installation that has not ended well; None without one."""
    boot = ctx.fleet.boot_service(access)
    if boot is None or not has_task(ctx, boot, access.host):
        return None
    reports = read_reports(ctx, boot, access.host)
    return reports[-1] if reports and reports[-1].event != Event.INSTALLED else None


def cancel_install(ctx: Context, spec: MachineSpec) -> None:
    """Let the boot service forget a host that leaves, so that no later network boot installs it."""
    boot = ctx.fleet.boot_service(spec.access)
    if spec.install is None or boot is None:
        return
    try:
        forget_task(ctx, boot, spec.host, leaves=True)
    except HostError as error:
        if error.fault not in SILENT:
            raise
        ctx.run.progress(f"{spec.host}: {boot.place} does not answer; its boot service was not told")


def end_install(ctx: Context, spec: MachineSpec, access: Access) -> None:
    """Remove the secret of an installation, once the host belongs to this stack.

    :param access: with the host key of the new system.
    """
    # A power cut within the next half minute would leave files of the first boot empty, such as the host key.
    ctx.ssh.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh)).run(["sync"], timeout=_SYNC_SECONDS)
    forget_task(ctx, _service(ctx, spec), spec.host)
    if spec.bmc is None or _service(ctx, spec).method is not BootMethod.PXE:
        return
    with ctx.bmcs.open(spec.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        Mailbox(ctx.bmcs, spec.bmc, bmc, ctx.run).clear()
