"""Installation with `boot.method: ssh`. Each run looks at the system that answers, and continues from there."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

import yaml

from metalswarm.actions import Action, Verb
from metalswarm.bmc.mailbox import new_secret
from metalswarm.context import Context, FencedHost
from metalswarm.errors import SILENT, HostError, HostFault, PlanRefused
from metalswarm.host.marker import Marker, MarkerState, read_marker
from metalswarm.machine.observe import observe_marker
from metalswarm.machine.plan import installs_over_ssh
from metalswarm.machine.spec import MachineSpec, generation_of
from metalswarm.netboot.armed import Report, arm_task, forget_task, read_reports, read_task
from metalswarm.netboot.boot_host import service_address
from metalswarm.netboot.kexec.load import load_ram_system, rehearse
from metalswarm.netboot.kexec.plan import (
    Answering,
    Known,
    Step,
    choose_step,
    fit_task,
    from_rescue,
    is_same_work,
    start_from_disk,
)
from metalswarm.netboot.kexec.ram_system import has_written, is_ram_system, login_archive, old_survey
from metalswarm.netboot.kexec.survey import Survey, take_survey
from metalswarm.netboot.kexec.tunnel import serve_task
from metalswarm.netboot.task import PORT, Event, InstallTask
from metalswarm.settings.sections.installation import LOOPBACK, BootMethod, BootSpec
from metalswarm.ssh.keys import authorized_keys
from metalswarm.ssh.session import Ssh

FIRST_LOGIN_SECONDS = 45.0
"""A first boot may install the login key this long after sshd has started."""


def is_over_ssh(ctx: Context, spec: MachineSpec) -> bool:
    """Return True if the host is installed from its running system."""
    return installs_over_ssh(ctx.fleet, spec)


@contextmanager
def expecting_new_system(host: str) -> Iterator[None]:
    """Explain another host key at the first login after an installation. To pin that key would be wrong."""
    try:
        yield
    except HostError as error:
        if error.fault is HostFault.HOST_KEY and error.host == host:
            error.what = "is installed, but its rescue system or another system answers after the restart"
            error.next_step = start_from_disk(host)
        raise


def refuse_abandoning(ctx: Context, spec: MachineSpec) -> None:
    """Keep a host in the stack while the RAM system is all that it has.

    :raises PlanRefused: it is, and the inventory does not give the host up.
    """
    boot, host = ctx.fleet.boot_service(spec.access), spec.host
    if spec.lost or boot is None or boot.method is not BootMethod.SSH:
        return
    ctx.ssh.forget(host)
    marker = observe_marker(ctx, spec.access)
    if not (isinstance(marker, Marker) and is_ram_system(marker) and marker.owner == spec.owner):
        return
    if has_written(ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))):
        raise PlanRefused(
            "waits in the RAM system for the end of its installation, and may have no system after a restart",
            host=host,
            next_step=f"keep {host} in its pool with generation {generation_of(marker.incarnation)} until `pulumi up` "
            f"has installed it. To give up the server as it is, set `hosts.{host}.lost: true` in the inventory",
        )


class _Begun(dict[str, InstallTask | str]):
    """By host: the task that this run has given a RAM system, or the host key of a new system that it has found."""


@dataclass(frozen=True)
class SshInstall:
    """The installation of one host by a running boot service.

    :ivar task: from the settings; the running system completes it.
    """

    ctx: Context
    spec: MachineSpec
    boot: BootSpec
    task: InstallTask

    def check(self) -> None:
        """Go through all refusals while the host is in service. Leaves nothing on it.

        :raises PlanRefused: the installation would be refused.
        """
        ctx, ssh = self.ctx, self._connect()
        is_in_state = ssh.host_key == ctx.saved_host_key(self.spec.host)
        # The marker asks for an installation only once the host is released.
        if self._choose(ssh, again=is_in_state) is Step.START:
            survey = take_survey(ssh)
            checks = rehearse(ctx, self.boot, self._fitted(survey), survey)
            load_ram_system(ctx, self.boot, ssh, survey, checks, start_with=None)
        if not is_in_state and read_marker(ssh) is None:
            # Nothing can be removed from the old system while a rescue system runs.
            ctx.fencing.note(self.spec.host, FencedHost("runs another system", proven=False, other_system=True))

    def begin(self, *, again: bool = False) -> None:
        """Start the RAM system, unless it runs or has finished.

        :param again: also install a system of this stack that has the wanted generation.
        :raises PlanRefused: the installation is refused; the host is unchanged.
        """
        ctx, host, ssh = self.ctx, self.spec.host, self._connect()
        step, begun = self._choose(ssh, again=again), ctx.shared(_Begun)
        if step is Step.NOTHING:
            begun[host] = ssh.host_key
            return
        if step is Step.START:
            begun[host] = self._start(ssh)
        else:
            ctx.run.progress(f"{host}: its installation continues in the RAM system")
            begun[host] = (step is Step.RESUME and read_task(ctx, self.boot, host)) or self._repeat(ssh)
        ctx.run.record(Action(Verb.INSTALL, host))

    def finish(self) -> tuple[Report, ...]:
        """Wait until the system is installed, and return the reports. Begins if an earlier run has decided on it."""
        host, begun = self.spec.host, self.ctx.shared(_Begun)
        if host not in begun:
            self.begin()
        found = begun.pop(host)
        if isinstance(found, str):
            return (Report(Event.INSTALLED, found),)
        return serve_task(self.ctx, self.boot, self.spec.access, found)

    def _connect(self) -> Ssh:
        """Log in to whichever system answers. :func:`choose_step` judges its host key."""
        ctx, host, limits = self.ctx, self.spec.host, self.ctx.fleet.deadlines
        may_boot = read_task(ctx, self.boot, host) is not None
        deadline = ctx.run.deadline(limits.boot if may_boot else limits.ssh)
        grace = FIRST_LOGIN_SECONDS if may_boot else 0
        ctx.ssh.forget(host)
        try:
            return ctx.ssh.connect(self.spec.access, deadline=deadline, auth_grace=grace)
        except HostError as error:
            if error.fault in SILENT:
                error.next_step = f"make SSH work, because {host} is installed over it. Or {from_rescue(host)}"
            elif error.fault is HostFault.AUTH:
                error.next_step = f"{error.next_step}. Most rescue systems accept only the user root"
            raise

    def _choose(self, ssh: Ssh, *, again: bool) -> Step:
        found = _answering(self.spec, ssh.host_key, read_marker(ssh), again=again)
        return choose_step(self.spec.host, found, self._known())

    def _known(self) -> Known:
        ctx, spec = self.ctx, self.spec
        pinned = ctx.access(spec.host).host_key if ctx.fleet.facts(spec.host) else None
        known = Known({*filter(None, (pinned, ctx.expected_host_key(spec.host)))}, given_up=spec.blank or spec.lost)
        if (task := read_task(ctx, self.boot, spec.host)) is None:
            return known
        said = {report.event: report.text for report in read_reports(ctx, self.boot, spec.host)}
        has_begun = task.incarnation == spec.incarnation and Event.STARTED in said and Event.FAILED not in said
        known = replace(known, is_outdated=not is_same_work(task, self.task))
        return replace(known, ram_key=task.ram_key, installed_key=said.get(Event.INSTALLED, ""), has_begun=has_begun)

    def _fitted(self, survey: Survey) -> InstallTask:
        assert self.spec.install is not None
        _refuse_boot_host(self.spec, self.boot, survey)
        has_own = "network" in (yaml.safe_load(self.spec.install.user_data) or {})
        try:
            task = fit_task(self.task, survey, self.spec.access.own_address, has_own_network=has_own)
        except PlanRefused as refused:
            refused.host = self.spec.host
            raise
        url = "" if self.boot.interface == LOOPBACK else f"http://{service_address(self.ctx, self.boot)}:{PORT}"
        return replace(task, secret=new_secret(), secret_from="its SSH login", image_url=url)  # noqa: S106

    def _start(self, ssh: Ssh) -> InstallTask:
        ctx, spec, survey = self.ctx, self.spec, take_survey(ssh)
        task = self._fitted(survey)
        checks = rehearse(ctx, self.boot, task, survey)
        # A rescue system does not see the volumes on the disks.
        ctx.before_erase(ctx, spec.host, replace(spec.access, host_key=ssh.host_key) if read_marker(ssh) else None)
        keys = "\n".join(authorized_keys(ctx.credentials.ssh_login(spec.access.key)))
        archive, ram_key = login_archive(spec.owner, task, survey, spec.access.user, keys)
        # Before the start, so that the next run knows the RAM system's host key.
        task = self._arm(task, ram_key)
        try:
            load_ram_system(ctx, self.boot, ssh, survey, checks, start_with=archive)
        except PlanRefused:
            forget_task(ctx, self.boot, spec.host)
            raise
        if survey.is_rescue:
            ctx.run.progress(f"{spec.host}: select the boot from disk in its provider's panel, if you have not yet")
        return task

    def _repeat(self, ssh: Ssh) -> InstallTask:
        return self._arm(self._fitted(old_survey(ssh)), ssh.host_key)

    def _arm(self, task: InstallTask, ram_key: str) -> InstallTask:
        task = replace(task, ram_key=ram_key)
        arm_task(self.ctx, self.boot, task, self.spec.access.own_address)
        return task


def _refuse_boot_host(spec: MachineSpec, boot: BootSpec, survey: Survey) -> None:
    """Refuse a server that the installation itself needs, under another name."""
    place = (spec.access.login_address, spec.access.port)
    is_boot_host = boot.access is not None and (boot.access.login_address, boot.access.port) == place
    if is_boot_host or any(address["local"] == survey.client for _, address in survey.addresses):
        what = "is its own boot host, jump host or workstation, and cannot install itself"
        raise PlanRefused(what, host=spec.host, next_step="use another machine for that")


def _answering(spec: MachineSpec, host_key: str, marker: Marker | None, *, again: bool) -> Answering:
    if marker is None:
        return Answering(host_key)
    is_ours = marker.owner == spec.owner
    if marker.state is MarkerState.CLAIMED and not (is_ours and marker.host == spec.host):
        return Answering(host_key, claimed_as=f"{marker.host} of the stack {marker.owner}")
    is_wanted = is_ours and marker.generation >= spec.generation and not (again or marker.wipe)
    return Answering(host_key, is_ram_system(marker), is_ours, is_wanted)
