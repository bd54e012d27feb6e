"""Wait for the reports of a server that boots from the network."""

from collections.abc import Callable
from dataclasses import replace

from metalswarm.advice import by_bmc
from metalswarm.bmc.interface import Power
from metalswarm.context import Context
from metalswarm.errors import BmcError, HostError, HostFault
from metalswarm.machine.observe import observe_marker, observe_power
from metalswarm.machine.plan import MissingMarker
from metalswarm.model.finding import Finding, Severity
from metalswarm.netboot.armed import Report, read_reports, read_requests
from metalswarm.netboot.boot_host import keep_serving
from metalswarm.netboot.progress import NEEDS_CONSOLE, boot_finding, explain
from metalswarm.netboot.task import Event
from metalswarm.settings.access import Access, BmcAddress
from metalswarm.settings.sections.installation import BootMethod, BootSpec
from metalswarm.wait import LOOK_SECONDS, Pending, wait_until

_SSH_SECONDS = 5.0
_STARTED = boot_finding(
    "boot-started",
    "",
    "watch its console. The next run waits for it again; to install it anew, switch it off before. If it only needs "
    "more time, raise deadlines.boot",
)


def await_report[T](
    ctx: Context,
    boot: BootSpec,
    host: str,
    what: str,
    judge: Callable[[tuple[Report, ...]], T | None],
    *,
    bmc: BmcAddress | None,
    macs: tuple[str, ...] = (),
    access: Access | None = None,
) -> T:
    """Wait for a report of an armed server within `deadlines.boot`, and show how far its boot has come.

    :param host: name of its task.
    :param what: the condition, as a clause.
    :param judge: returns the result once the reports have it.
    :param macs: of its network cards; empty if unknown.
    :param access: where a system answers that the server should not have booted; None if there is none.
    :raises HostError: TIMEOUT with what was seen last; NOT_READY: it cannot boot from the boot service.
    """
    finding, due = _STARTED, ctx.run.clock() + LOOK_SECONDS
    way = "virtual CD" if boot.method is BootMethod.MEDIA else "network boot"
    tried = [f"{way} through {boot.interface} of {boot.place}"]

    def probe() -> T | Pending:
        nonlocal finding, due
        keep_serving(ctx, boot)
        reports = read_reports(ctx, boot, host)
        result = judge(reports)
        if result is not None:
            return result
        last = reports[-1] if reports else Report(Event.ARMED, "no task")
        if last.event != Event.ARMED:
            finding = _STARTED
        elif ctx.run.clock() >= due:
            # Each look takes a session of the BMC.
            finding, due = _look(ctx, boot, last.time, bmc, macs, access), ctx.run.clock() + LOOK_SECONDS
        if finding.severity is Severity.FAULT:
            raise HostError(
                "it cannot boot from the network; its disks were not changed",
                fault=HostFault.NOT_READY,
                host=host,
                tried=tried,
                seen=finding.text,
                next_step=finding.next_step(),
            )
        return Pending("; ".join(filter(None, (f"{last.event}: {last.text}", finding.text))))

    def fail(late: str, seen: str) -> HostError:
        step = finding.next_step()
        # A server that `discover` boots is not in the inventory yet.
        if finding.code in NEEDS_CONSOLE and ctx.fleet.facts(host):
            step += f". {by_bmc(host, power='off' if finding is _STARTED else '')}"
        return HostError(late, fault=HostFault.TIMEOUT, host=host, tried=tried, seen=seen, next_step=step)

    deadline = ctx.run.deadline(ctx.fleet.deadlines.boot)
    return wait_until(what, probe, deadline=deadline, fail=fail, interval=1.0, host=host)


def _look(
    ctx: Context, boot: BootSpec, since: float, bmc: BmcAddress | None, macs: tuple[str, ...], access: Access | None
) -> Finding:
    """Look for signs of a server that has not reported.

    :param since: when its network boot was prepared, by the boot host's clock.
    """
    signs = read_requests(ctx, boot, macs, since=since)
    try:
        off = bmc is not None and observe_power(ctx, bmc) is Power.OFF
    except BmcError:
        off = False
    if access and not off:
        deadline = ctx.run.deadline(_SSH_SECONDS).look(_SSH_SECONDS)
        signs = replace(signs, answers=observe_marker(ctx, access, deadline=deadline) is not MissingMarker.UNREACHABLE)
    return explain(boot, replace(signs, off=off))
