"""A timer and its program on a host."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import ClassVar

from metalswarm.advice import Problem, on_host
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.contract import OnHost
from metalswarm.features.demotion import postpone_until_demotion
from metalswarm.features.timers.files import TimerProgram
from metalswarm.features.timers.plan import TimerState
from metalswarm.host.connection import connect_quietly
from metalswarm.host.package_managers import packages_of
from metalswarm.host.python_program import unpacked_modules
from metalswarm.host.service import UNIT_FOLDER, ensure_active, ensure_units, observe_unit, observe_units, remove_unit
from metalswarm.parallel import in_parallel
from metalswarm.ssh.session import File, Ssh
from metalswarm.volumes.stock.copies import off_limits
from metalswarm.wait import Deadline


class TimerOnHost[Spec](OnHost[Spec, TimerState]):
    program: ClassVar[TimerProgram]

    def files(self) -> Mapping[str, bytes | str]:
        return self.program.sources

    def observe(self) -> TimerState:
        if self.spec is None and not self.change.expected:
            return TimerState.MISSING
        return read_timer(self.ssh, self.program.units, self.files())

    def prepare(self) -> None:
        if self.spec:
            install_python(self.ctx, self.ssh)

    def apply(self) -> str:
        if not (self._served_manager() and postpone_until_demotion(self)):
            self._change_timer()
        return ""

    def after_demotion(self) -> None:
        if read_timer(self.ssh, self.program.units, self.files()) is not TimerState.MISSING:
            self._change_timer()

    def _served_manager(self) -> bool:
        return self.change.old is not None

    def _change_timer(self) -> None:
        ssh, program, deadline = self.ssh, self.program, self.ctx.run.deadline(self.ctx.fleet.deadlines.ready)
        if self.spec:
            files = [File(path, text, 0o600) for path, text in self.files().items()]
            install_timers(ssh, program.units, files, deadline)
            ssh.run(["rm", "-rf", "--", unpacked_modules(program.folder)])
        else:
            remove_unit(ssh, *program.units, deadline=deadline)
            ssh.run(["rm", "-rf", "--", program.folder])


def install_python(ctx: Context, ssh: Ssh) -> None:
    packages = packages_of(ssh)
    for name in ("python3", "tzdata", "ca-certificates"):
        packages.ensure(name, "*", ctx.run.deadline(ctx.fleet.deadlines.packages), pin=False)


def install_timers(
    ssh: Ssh, units: Mapping[str, str], files: Sequence[File], deadline: Deadline, *, restarted: bool = False
) -> None:
    ensure_units(ssh, units, files, enabled=_timers(units))
    for timer in _timers(units):
        ensure_active(ssh, timer, deadline=deadline, restarted=restarted)


def read_timer(ssh: Ssh, units: Mapping[str, str], files: Mapping[str, bytes | str]) -> TimerState:
    wanted = {**files, **{f"{UNIT_FOLDER}/{name}": text for name, text in units.items()}}
    contents = ssh.read_all(*wanted)
    if not any(contents):
        return TimerState.MISSING
    if contents != [text.encode() if isinstance(text, str) else text for text in wanted.values()]:
        return TimerState.OTHER_FILES
    timers = observe_units(ssh, *_timers(units)).values()
    return TimerState.RUNNING if all(timer.up and timer.enabled for timer in timers) else TimerState.STOPPED


def _timers(units: Iterable[str]) -> list[str]:
    return [name for name in units if name.endswith(".timer")]


def check_timers(
    ctx: Context, hosts: Iterable[str], program: TimerProgram, check: Callable[[Ssh], Problem | None]
) -> tuple[Problem, ...]:
    """Return what `check` finds on each host, or else a crash of the program. Hosts on hold are not asked."""

    def ask(host: str) -> Problem | None:
        try:
            ssh = connect_quietly(ctx, host)
            return check(ssh) or _crash(ssh, program)
        except HostError as error:
            what = f"{host}: {program.unit} was not checked: {error.brief}"
            return Problem(what, "run `metalswarm doctor`, which tests the connections")

    return tuple(filter(None, in_parallel(ask, (host for host in hosts if not off_limits(ctx, host))).values()))


def _crash(ssh: Ssh, program: TimerProgram) -> Problem | None:
    if observe_unit(ssh, f"{program.unit}.service").active != "failed":
        return None
    log = on_host(ssh.access.host, f"journalctl -n 30 -u {program.unit}")
    return Problem(f"{ssh.access.host}: {program.unit}.service has failed", f"correct the cause, which {log} shows")
