"""A timer and its program on a host."""

from collections.abc import Callable, Iterable

from metalswarm.advice import TEST_CONNECTIONS
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.demotion import postpone_until_demotion
from metalswarm.features.program_host import ProgramOnHost
from metalswarm.host.connection import connect_quietly
from metalswarm.host.installation import observe_program
from metalswarm.host.program import HostProgram
from metalswarm.host.service import observe_unit
from metalswarm.model.finding import Cure, Finding, Run
from metalswarm.parallel import in_parallel
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.stock.copies import off_limits


class TimerOnHost[Spec](ProgramOnHost[Spec]):
    """Swarm's leader does the work of the timers, so a manager keeps them as they are while it can lead."""

    def apply(self) -> str:
        if not (self._served_manager() and postpone_until_demotion(self)):
            self._change_timer()
        return ""

    def after_demotion(self) -> None:
        if observe_program(self.ssh, self.program).exists:
            self._change_timer()

    def _served_manager(self) -> bool:
        return self.change.old is not None

    def _change_timer(self) -> None:
        super().apply()


def check_timers(
    ctx: Context, hosts: Iterable[str], program: HostProgram, check: Callable[[Ssh], Finding | None]
) -> tuple[Finding, ...]:
    """Return what `check` finds on each host, or else a crash of the program. Hosts on hold are not asked."""
    unit = program.running[0].removesuffix(".timer")

    def ask(host: str) -> Finding | None:
        try:
            ssh = connect_quietly(ctx, host)
            return check(ssh) or _crash(ssh, unit)
        except HostError as error:
            what = f"{host}: {unit} was not checked: {error.brief}"
            return Finding.fault("timer-unknown", f"host {host}", what, TEST_CONNECTIONS)

    return tuple(filter(None, in_parallel(ask, (host for host in hosts if not off_limits(ctx, host))).values()))


def _crash(ssh: Ssh, unit: str) -> Finding | None:
    if observe_unit(ssh, f"{unit}.service").active != "failed":
        return None
    host = ssh.access.host
    cure = Cure(t"correct the cause, which {Run.on_host(host, f'journalctl -n 30 -u {unit}')} shows")
    return Finding.fault("timer-failed", f"host {host}", f"{host}: {unit}.service has failed", cure)
