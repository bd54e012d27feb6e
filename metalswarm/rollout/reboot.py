"""Reboots through the rollout: one for each new `reboot` label, after the hooks with `drain`."""

from __future__ import annotations

from collections.abc import Sequence

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.host.reboot import RebootMove, RebootNote, decide_reboot, read_boot_id, read_note, reboot, write_note
from metalswarm.machine.console_log import showing_console
from metalswarm.rollout.hooks import due_hooks, resume_hooks, run_drained
from metalswarm.rollout.state.disrupt import Disrupt
from metalswarm.settings.access import Access
from metalswarm.settings.spec import Moment

__all__ = ["ensure_rebooted", "reboot_host"]


def ensure_rebooted(
    ctx: Context,
    access: Access,
    label: str,
    *,
    begins: bool,
    reached: str,
    disrupt: Disrupt,
    moments: Sequence[Moment] = (),
) -> bool:
    """Reboot the host once for each new `label`. Return True if this call rebooted it.

    A note on the host before and after the reboot keeps an interrupted run from rebooting it twice.

    :param begins, reached: see :func:`decide_reboot`.
    :param disrupt: entered before the host goes down.
    :param moments: of the hooks that run in the same drain, before the reboot.
    :raises HostError: TIMEOUT: no new boot ID within the deadline `boot`.
    """
    resumed = resume_hooks(ctx, access) if moments else []
    if not (label or resumed):
        return False
    limits, run = ctx.fleet.deadlines, ctx.run
    ssh = ctx.ssh.connect(access, deadline=run.deadline(limits.ssh))
    boot_id = read_boot_id(ssh)
    move = decide_reboot(label, read_note(ssh), boot_id=boot_id, begins=begins, reached=reached)
    hooks = due_hooks(ctx, access, moments) if moments and (resumed or move is RebootMove.REBOOT) else []
    if hooks and label not in ("", reached):
        move = RebootMove.REBOOT  # again, if a hook was corrected after a failed check
    reasons = [f"hook {', '.join(hooks)}"] if hooks else []
    if move is RebootMove.REBOOT:
        with disrupt(", ".join([*reasons, f"reboot for {label}"])):
            write_note(ssh, RebootNote(label, boot_id))
            run_drained(ctx, access, hooks)
            run.progress(f"{access.host}: rebooting for {label}")
            reboot_host(ctx, access)
            write_note(ctx.ssh.connect(access, deadline=run.deadline(limits.ssh)), RebootNote(label))
        return True
    if move is RebootMove.NOTE:
        write_note(ssh, RebootNote(label))
    if hooks:
        with disrupt(reasons[0]):
            run_drained(ctx, access, hooks)
    return False


def reboot_host(ctx: Context, access: Access) -> None:
    """Reboot a host and wait for it.

    :raises HostError: TIMEOUT after the deadline `boot`, with the last lines of its console.
    """
    ctx.run.record(Action(Verb.REBOOT, access.host))
    facts = ctx.fleet.facts(access.host)
    with showing_console(ctx, facts.bmc if facts else None):
        reboot(ctx.ssh, access, deadline=ctx.run.deadline(ctx.fleet.deadlines.boot))
