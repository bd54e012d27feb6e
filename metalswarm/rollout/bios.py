"""BIOS settings of a running host: whether they need a reboot, and whether the reboot has applied them.

A note on the host holds the staged values and the boot that staged them. It keeps values that do not stick from
rebooting the host in every update.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from metalswarm.actions import Action, Verb
from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.errors import BmcError, HostError, HostFault, PlanRefused
from metalswarm.host.reboot import read_boot_id
from metalswarm.machine.bios import differing, read_bios, stage_bios
from metalswarm.settings.access import BmcAddress
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, wait_until

__all__ = ["await_bios", "observe_bios", "plan_bios", "request_bios"]

_NOTE = "/var/lib/metalswarm/bios"


def observe_bios(ctx: Context, host: str, wanted: Mapping[str, Any]) -> dict[str, Any]:
    """Return `wanted`, with the current value in place of each one that differs."""
    current = read_bios(ctx, _bmc(ctx, host), wanted)
    return {name: current[name] if differing({name: value}, current) else value for name, value in wanted.items()}


def plan_bios(ctx: Context, ssh: Ssh, wanted: Mapping[str, Any]) -> bool:
    """Return True if the host must reboot to get these settings.

    :raises HostError: it has rebooted for the same values already.
    """
    host = ssh.access.host
    lines = _differences(ctx, host, wanted)
    if not lines:
        ssh.remove(_NOTE)
        return False
    staged, _, boot_id = (ssh.read(_NOTE) or b"").decode(errors="replace").partition("\n")
    if staged == _text(wanted) and boot_id != read_boot_id(ssh):
        raise _not_applied(host, "; ".join(lines))
    stage_bios(ctx, _bmc(ctx, host), wanted, write=False)
    return True


def request_bios(ctx: Context, ssh: Ssh, wanted: Mapping[str, Any]) -> None:
    """Make the host's next boot apply the settings."""
    host = ssh.access.host
    ctx.run.record(Action(Verb.CHANGE_BIOS, host))
    stage_bios(ctx, _bmc(ctx, host), wanted)
    ssh.write(_NOTE, f"{_text(wanted)}\n{read_boot_id(ssh)}", mode=0o644)


def await_bios(ctx: Context, ssh: Ssh, wanted: Mapping[str, Any]) -> None:
    """Read the settings back after the reboot. Some BMCs show the new values only a while later."""
    host = ssh.access.host
    wait_until(
        "the BIOS has the new settings",
        lambda: Pending("; ".join(lines)) if (lines := _differences(ctx, host, wanted)) else True,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.power),
        fail=lambda _, seen: _not_applied(host, seen),
        interval=5.0,
        host=host,
        passing=(BmcError,),
    )
    ssh.remove(_NOTE)


def _differences(ctx: Context, host: str, wanted: Mapping[str, Any]) -> tuple[str, ...]:
    return differing(wanted, read_bios(ctx, _bmc(ctx, host), wanted))


def _text(wanted: Mapping[str, Any]) -> str:
    return json.dumps(wanted, sort_keys=True)


def _bmc(ctx: Context, host: str) -> BmcAddress:
    facts = ctx.fleet.facts(host)
    if facts is None or facts.bmc is None:
        raise PlanRefused(
            "BIOS settings need a BMC, and the inventory names none",
            host=host,
            next_step=f"add `hosts.{host}.bmc` to the inventory, or remove `bios` for {host} from the stack file",
        )
    return facts.bmc


def _not_applied(host: str, seen: str) -> HostError:
    return HostError(
        "the BIOS did not apply its new settings in a reboot. The host is not rebooted again for the same values",
        fault=HostFault.NOT_READY,
        host=host,
        seen=seen,
        next_step="look for the cause in the BMC's log, then correct `bios` in the stack file or set the values in "
        f"the BIOS setup. To allow another reboot, run {on_host(host, f'rm {_NOTE}')}",
    )
