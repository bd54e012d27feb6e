"""BIOS settings of a running host.

A note on the host holds the staged values and the boot that staged them. It keeps values that do not stick from
rebooting the host in every update, and values that are no longer wanted from staying pending.
"""

import json

from metalswarm.actions import Action, Verb
from metalswarm.advice import on_host
from metalswarm.cluster.verdict import Difference, describe_differences
from metalswarm.context import Context
from metalswarm.errors import BmcError, HostError, PlanRefused
from metalswarm.features.bios.plan import Seen, Values
from metalswarm.features.contract import OnHost
from metalswarm.host.reboot import read_boot_id
from metalswarm.machine.bios import differing, read_bios, stage_bios
from metalswarm.settings.access import BmcAddress
from metalswarm.wait import Pending, wait_until

_NOTE = "/var/lib/metalswarm/bios"


class Host(OnHost[Values, Seen]):
    why = "BIOS settings"

    def observe(self) -> Seen:
        return Seen(self._differing(), self._read_note()[0])

    def tidy(self) -> None:
        bmc = _bmc(self.ctx, self.host)
        stage_bios(self.ctx, bmc, read_bios(self.ctx, bmc, self._read_note()[0]))
        self.ssh.remove(_NOTE)

    def prepare(self) -> None:
        if self._read_note() == (self.spec, True):
            raise self._not_applied(describe_differences(self._differing()))
        stage_bios(self.ctx, _bmc(self.ctx, self.host), self.spec or {}, write=False)

    def apply(self) -> str:
        values = json.dumps(self.spec, sort_keys=True)
        self.ssh.write(_NOTE, values, mode=0o600)
        self.ctx.run.record(Action(Verb.CHANGE_BIOS, self.host))
        try:
            stage_bios(self.ctx, _bmc(self.ctx, self.host), self.spec or {})
        except (BmcError, PlanRefused) as error:
            error.untouched = True
            raise
        self.ssh.write(_NOTE, f"{values}\n{read_boot_id(self.ssh)}", mode=0o600)
        return "its BIOS settings change"

    def verify(self) -> None:
        # Some BMCs show the new values only a while after the reboot.
        wait_until(
            "the BIOS has the new settings",
            lambda: Pending(describe_differences(left)) if (left := self._differing()) else True,
            deadline=self.ctx.run.deadline(self.ctx.fleet.deadlines.power),
            fail=lambda _, seen: self._not_applied(seen),
            interval=5.0,
            host=self.host,
            passing=(BmcError,),
        )
        self.ssh.remove(_NOTE)

    def _not_applied(self, seen: str) -> HostError:
        return self.not_ready(
            "the BIOS did not apply its new settings in a reboot. The host is not rebooted again for the same values",
            seen=seen,
            next_step="look for the cause in the BMC's log, then correct `bios` in the stack file or set the values in "
            f"the BIOS setup. To allow another reboot, run {on_host(self.host, f'rm {_NOTE}')}",
        )

    def _differing(self) -> tuple[Difference, ...]:
        return differing(self.spec, read_bios(self.ctx, _bmc(self.ctx, self.host), self.spec)) if self.spec else ()

    def _read_note(self) -> tuple[Values, bool]:
        """Return the staged values, and whether the host has rebooted since. A damaged note may name any wanted one."""
        staged, _, boot_id = (self.ssh.read(_NOTE) or b"{}").decode(errors="replace").partition("\n")
        try:
            return dict(json.loads(staged)), bool(boot_id) and boot_id != read_boot_id(self.ssh)
        except TypeError, ValueError:
            return self.spec or {}, False


def _bmc(ctx: Context, host: str) -> BmcAddress:
    facts = ctx.fleet.facts(host)
    if facts is None or facts.bmc is None:
        raise PlanRefused(
            "BIOS settings need a BMC, and the inventory names none",
            host=host,
            next_step=f"add `hosts.{host}.bmc` to the inventory, or remove `bios` for {host} from the stack file",
        )
    return facts.bmc
