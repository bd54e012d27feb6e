"""The tunnel through which a RAM system reaches the boot service, kept open until its task has ended."""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace

from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError, HostFault
from metalswarm.netboot.armed import Report, read_reports
from metalswarm.netboot.boot_host import keep_serving, reach_service
from metalswarm.netboot.kexec.plan import from_rescue
from metalswarm.netboot.kexec.ram_system import give_task, has_written, is_from_rescue, restart
from metalswarm.netboot.task import PORT, Event, InstallTask
from metalswarm.settings.access import Access
from metalswarm.settings.sections.installation import BootSpec
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, wait_until

_LOGIN_SECONDS = 30.0


def serve_task(ctx: Context, boot: BootSpec, access: Access, task: InstallTask) -> tuple[Report, ...]:
    """Wait until the RAM system has installed the server, and restart it. Return the reports.

    :raises HostError: NOT_READY: it has failed; TIMEOUT: it did not finish within `deadlines.boot`.
    """
    with ExitStack() as opened:
        tunnel = _Tunnel(ctx, boot, replace(access, host_key=task.ram_key), task, opened)
        deadline = ctx.run.deadline(ctx.fleet.deadlines.boot)
        return wait_until("its system is installed", tunnel.look, deadline=deadline, fail=tunnel.late, host=task.host)


@dataclass
class _Tunnel:
    """
    :ivar access: with the host key of the RAM system.
    :ivar ssh: None until the RAM system has answered.
    :ivar has_left: the old system has stopped answering, so another host key means that the server has restarted.
    """

    ctx: Context
    boot: BootSpec
    access: Access
    task: InstallTask
    opened: ExitStack
    ssh: Ssh | None = None
    is_open: Callable[[], bool] | None = None
    has_left: bool = False

    def look(self) -> tuple[Report, ...] | Pending:
        keep_serving(self.ctx, self.boot)
        reports = read_reports(self.ctx, self.boot, self.task.host)
        try:
            ssh = self._keep_open()
        except HostError as error:
            return self._without_tunnel(error)
        for report in reports:
            if report.event == Event.FAILED:
                raise self._end_failed(ssh, report.text)
            if report.event == Event.INSTALLED:
                restart(ssh)
                return reports
        return Pending(f"{reports[-1].event}: {reports[-1].text}" if reports else "no task")

    def _keep_open(self) -> Ssh:
        if self.ssh and self.is_open and self.is_open():
            return self.ssh
        self.is_open = None
        self.opened.close()
        deadline = self.ctx.run.deadline(_LOGIN_SECONDS).look(_LOGIN_SECONDS)
        self.ssh, self.has_left = self.ctx.ssh.connect(self.access, deadline=deadline), True
        service = self.opened.enter_context(reach_service(self.ctx, self.boot))
        give_task(self.ssh, self.task)  # first, or an earlier task would go on through the tunnel
        self.is_open = self.opened.enter_context(self.ssh.tunnel_back(PORT, service))
        return self.ssh

    def _without_tunnel(self, error: HostError) -> Pending:
        if error.fault in SILENT:
            self.has_left = True
            return Pending(f"the RAM system does not answer: {error.seen}")
        if error.fault is not HostFault.HOST_KEY:
            raise error
        if not self.has_left:
            return Pending("the old system shuts down")
        raise HostError(
            "it has restarted, and another system than the RAM system answers",
            fault=HostFault.NOT_READY,
            host=self.task.host,
            seen=f"host key {error.seen}",
            next_step="run the same command again, and watch its console. If kexec fails on this system, "
            + from_rescue(self.task.host),
        ) from None

    def _end_failed(self, ssh: Ssh, why: str) -> HostError:
        if has_written(ssh):
            what = "the installation failed after it had changed a disk, so the server stays in the RAM system"
            step = "The next run installs it from there. Do not restart it: it has no other system"
        elif is_from_rescue(ssh):
            what = "the installation was refused, and the server stays in the RAM system in place of its rescue system"
            step = "The next run installs it from there. A restart would start the old system on its disk"
        else:
            restart(ssh)
            what, step = "the installation was refused, and the server restarts its old system", "Then run again"
        step = f"correct what the installer reports. {step}"
        return HostError(what, fault=HostFault.NOT_READY, host=self.task.host, seen=why, next_step=step)

    def late(self, what: str, seen: str) -> HostError:
        host = self.task.host
        step = "run the same command again, which continues in the RAM system. Do not restart the server"
        if not any(each.event == Event.STARTED for each in read_reports(self.ctx, self.boot, host)) and not self.ssh:
            step = (
                f"reset {host} with its provider's panel or its power switch: some machines hang in kexec, and its "
                f"disks were not changed. If it hangs again, {from_rescue(host)}"
            )
        return HostError(what, fault=HostFault.TIMEOUT, host=host, seen=seen, next_step=step)
