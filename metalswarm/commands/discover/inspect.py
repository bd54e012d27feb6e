"""Hardware of servers that run nothing yet: each is started once from the network, reports, and is off again."""

import re
import secrets
from collections import Counter
from contextlib import suppress
from dataclasses import replace

from metalswarm.bmc.errors import LastingOnly
from metalswarm.bmc.interface import BootTarget, Power
from metalswarm.bmc.mailbox import Mailbox
from metalswarm.commands.discover.match import Found, Machine, Match, Verdict
from metalswarm.commands.discover.scan import Discovery
from metalswarm.context import Context
from metalswarm.errors import BmcError, Cancelled, HostError, HostFault
from metalswarm.machine.reports import await_report
from metalswarm.netboot.armed import Report, arm_task, forget_task
from metalswarm.netboot.boot_host import ensure_service, remove_service
from metalswarm.netboot.server.answers import parse_machine
from metalswarm.netboot.task import Event, InstallTask
from metalswarm.parallel import in_parallel
from metalswarm.settings.access import BmcAddress, Jump
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.installation import BootSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.sections.requirements import spell_size
from metalswarm.settings.spec import Fleet, ReadyFloors
from metalswarm.wait import Run

_OWNER = "metalswarm/discover"


def inspect_machines(
    found: Discovery,
    boot: BootSpec,
    profile: str,
    credentials: Credentials,
    run: Run,
    jump: Jump | None = None,
    ca: str = "",
) -> Discovery:
    """Read the hardware of new servers that are off.

    Running servers are left alone. A server that does not report keeps what is known, with the reason.

    :param boot: the boot service, which runs on this workstation until the end of the process.
    :param profile: credential profile of the BMCs.
    :param ca: as in :meth:`Found.bmc`.
    :raises HostError: the boot service cannot run here.
    """
    unknown = {match.found.place: match.found for match in found.matches if _is_unknown(match)}
    if not unknown:
        return found
    bmcs = {place: replace(server.bmc(profile, ca), jump=jump) for place, server in unknown.items()}
    fleet = Fleet(_OWNER, {}, {}, Limits(), Deadlines(), ReadyFloors(), DockerSpec(), None, boot=(boot,))
    with Context.open(fleet, credentials, run) as ctx:
        ensure_service(ctx, boot, [])
        inspected = in_parallel(lambda place: _inspect(ctx, boot, bmcs[place], unknown[place]), unknown, limit=20)
        remove_service(ctx, boot)
    matches = tuple(replace(match, found=inspected.get(match.found.place, match.found)) for match in found.matches)
    return replace(found, matches=matches)


def _is_unknown(match: Match) -> bool:
    machine = match.found.machine
    return match.verdict is Verdict.NEW and machine is not None and machine.power == Power.OFF


def _inspect(ctx: Context, boot: BootSpec, address: BmcAddress, found: Found) -> Found:
    assert found.machine is not None
    name = re.sub(r"[^\w.:]+", "-", found.place)
    try:
        text = _boot_once(ctx, boot, address, name, found.machine.macs)
    except Cancelled:
        raise
    except LastingOnly:
        # An update may use such an override, because it is allowed to erase the server, and its next run removes it.
        why = "its Redfish has only a lasting network boot, which would stay if this command were killed"
        return replace(found, unread=why + ("; `--redfish-port 0` boots it over IPMI" if found.ipmi else ""))
    except (BmcError, HostError) as error:
        return replace(found, unread=f"{error.what}{f' ({error.seen})' if error.seen else ''}")
    finally:
        forget_task(ctx, boot, name)
    return replace(found, machine=hardware_of(found.machine, text), unread="")


def _switch_off(ctx: Context, address: BmcAddress) -> None:
    """Switch a server off that did not report, because it was off before. Also after Ctrl-C."""
    with suppress(BmcError), ctx.bmcs.open(address, deadline=Run().deadline(ctx.fleet.deadlines.bmc)) as bmc:
        bmc.set_boot_device(BootTarget.DEFAULT, once=False, efi=None)
        bmc.power_off(soft=0)


def _boot_once(ctx: Context, boot: BootSpec, address: BmcAddress, name: str, macs: tuple[str, ...]) -> str:
    """Start the server from the network and return its report.

    :param macs: identify the server if its BMC has no mailbox.
    """
    with ctx.bmcs.open(address, deadline=ctx.run.deadline(ctx.fleet.deadlines.power)) as bmc:
        if bmc.power() is not Power.OFF:
            raise HostError("somebody has switched it on meanwhile, so it is left alone", fault=HostFault.NOT_READY)
        secret = Mailbox(ctx.bmcs, address, bmc, ctx.run).leave_secret()
        if not (secret or macs):
            raise HostError("its BMC has no mailbox, so the server cannot be recognised", fault=HostFault.NOT_READY)
        if secret:
            macs = ()  # The server may boot from a card that its BMC does not list.
        arm_task(ctx, boot, InstallTask(f"{name}-{secrets.token_hex(4)}", name, macs, secret=secret), "")

    def hardware(reports: tuple[Report, ...]) -> str | None:
        return next((each.text for each in reports if each.event == Event.INSPECTED), None)

    try:
        with ctx.bmcs.open(address, deadline=ctx.run.deadline(ctx.fleet.deadlines.power)) as bmc:
            bmc.set_boot_device(BootTarget.PXE, once=True, efi=None)
            bmc.power_on()
        return await_report(ctx, boot, name, "the server reports its hardware", hardware, bmc=address, macs=macs)
    except BaseException:
        _switch_off(ctx, address)
        raise
    finally:
        if secret:
            _remove_secret(ctx, address)


def _remove_secret(ctx: Context, address: BmcAddress) -> None:
    """Clear the mailbox, also after Ctrl-C. A server with an old secret refuses an installation over Redfish alone."""
    run = Run(progress=ctx.run.progress)
    try:
        with ctx.bmcs.open(address, deadline=run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
            Mailbox(ctx.bmcs, address, bmc, run).clear()
    except BmcError as error:
        run.progress(f"{address.host}: the mailbox of its BMC was not cleared ({error.what})")


def hardware_of(machine: Machine, text: str) -> Machine:
    """Add a server's report to what its BMC has told.

    :param text: lines of :data:`metalswarm.host.hardware.SCRIPT`, then `cpus`, `memory_kib` and `bmc`.
    """
    seen = parse_machine(text)
    more = dict(re.findall(r"^(cpus|memory_kib|bmc)=(.*)$", text, re.MULTILINE))
    disks = [
        f"{count} x {kind}" + (f" (id {' or '.join(ids)})" if ids else "")
        for kind, count in Counter(map(str, seen.disks)).items()
        for ids in [[disk.id for disk in seen.disks if str(disk) == kind and disk.id]]
    ]
    memory = spell_size(round(int(more["memory_kib"]) * 1024, -8))
    bmc = f"BMC address {more['bmc']}" if more.get("bmc") else ""
    parts = (f"{more['cpus']} processors", f"{memory} of memory", *disks, bmc)
    return replace(machine, macs=seen.macs, hardware=", ".join(part for part in parts if part))
