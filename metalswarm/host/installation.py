"""Observation, installation and removal of a :class:`HostProgram`."""

import hashlib
import stat
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

from metalswarm.context import Context
from metalswarm.host.package_managers import Dnf, packages_of
from metalswarm.host.program import HostProgram, ProgramState
from metalswarm.host.script import HostScript, as_bytes
from metalswarm.host.service import ensure_active, ensure_units, parse_show, remove_unit, unit_files
from metalswarm.ssh.session import File, Ssh

_OBSERVE = HostScript.load(__package__, "observe_program.sh")
_MISSING = 'for name; do command -v "$name" >/dev/null || echo "$name"; done'


@dataclass(frozen=True)
class _Parts:
    """Answer of `observe_program.sh`.

    :ivar file: SHA-256 and path of each file that exists.
    :ivar missing: commands.
    :ivar unit: name and properties of each unit.
    """

    file: tuple[str, ...] = ()
    unexecutable: tuple[str, ...] = ()
    is_unfinished: bool = False
    missing: tuple[str, ...] = ()
    unit: tuple[str, ...] = ()


def files_of(program: HostProgram) -> list[File]:
    """Return the files of a program, without its units."""
    return [File(path, content, program.modes.get(path, 0o600)) for path, content in program.contents.items()]


def observe_program(ssh: Ssh, program: HostProgram) -> ProgramState:
    """Compare a host with a program in one round trip, and change nothing."""
    files = [*files_of(program), *unit_files(program.units)]
    names = {
        "file": [file.path for file in files],
        "executable": [file.path for file in files if file.mode & stat.S_IXUSR],
        "mark": [program.unfinished_mark] if program.unfinished_mark else [],
        "command": program.commands,
        "unit": program.running,
    }
    parts = _OBSERVE.ask(ssh, _Parts, *(f"{kind}:{name}" for kind in names for name in names[kind]))
    return ProgramState(True, tuple(_faults(files, parts))) if parts.file else ProgramState()


def _faults(files: Sequence[File], parts: _Parts) -> Iterator[str]:
    lines = {file.path: f"{hashlib.sha256(as_bytes(file.content)).hexdigest()} {file.path}" for file in files}
    if differing := [path for path, line in lines.items() if line not in parts.file]:
        yield f"other content in {', '.join(differing)}"
    yield from (f"{path} is not executable" for path in parts.unexecutable)
    if parts.is_unfinished:
        yield "the setup has not finished"
    yield from (f"{command} is missing" for command in parts.missing)
    for name, *properties in map(str.split, parts.unit):
        state = parse_show("\n".join(properties))
        if not (state.up and state.enabled):
            yield f"{name} is stopped or disabled"


def install_packages(ctx: Context, ssh: Ssh, program: HostProgram) -> None:
    """Install the packages that a program needs. This is apart from its files, because it can fail and take long."""
    install_missing(ctx, ssh, missing_commands(ssh, program.commands))
    if program.packages:
        packages = packages_of(ssh)
        for name in (isinstance(packages, Dnf) and program.dnf_packages) or program.packages:
            packages.ensure(name, "*", ctx.run.deadline(ctx.fleet.deadlines.packages), pin=False)


def missing_commands(ssh: Ssh, commands: Sequence[str]) -> list[str]:
    return ssh.script(_MISSING, *commands).stdout.split() if commands else []


def install_missing(ctx: Context, ssh: Ssh, names: Sequence[str]) -> None:
    """Install packages that a host is known to lack."""
    if not names:
        return
    packages = packages_of(ssh)
    # Each installation refreshes the package lists, so it takes the next package along.
    for name, following in pairwise([*names, ""]):
        packages.ensure(name, "*", ctx.run.deadline(ctx.fleet.deadlines.packages), pin=False, along=following)


def install_program(ctx: Context, ssh: Ssh, program: HostProgram) -> None:
    """Write the files and units that differ, and start the units in `running`."""
    deadline = ctx.run.deadline(ctx.fleet.deadlines.ready)
    if program.units:
        ensure_units(ssh, program.units, files_of(program), enabled=[*program.enabled, *program.running])
    else:
        ssh.write_all(files_of(program))
    for unit in program.running:
        ensure_active(ssh, unit, deadline=deadline, restarted=program.restarts)


def remove_program(ctx: Context, ssh: Ssh, program: HostProgram) -> None:
    """Stop and delete the units of a program, and then its files."""
    remove_units(ctx, ssh, program)
    if program.remover:
        program.remover.run(ssh, "remove")
        return
    drop_ins = unit_files({name: text for name, text in program.units.items() if _is_drop_in(name)})
    paths = [*program.files, *(file.path for file in drop_ins)]
    if outside := [path for path in paths if not (program.directory and path.startswith(f"{program.directory}/"))]:
        ssh.remove(*outside)
    if program.directory:
        ssh.run(["rm", "-rf", "--", program.directory])


def remove_units(ctx: Context, ssh: Ssh, program: HostProgram) -> None:
    """Stop and delete the program's own units. A unit for which it has only a drop-in keeps running."""
    if names := [name for name in program.units if not _is_drop_in(name)]:
        remove_unit(ssh, *names, deadline=ctx.run.deadline(ctx.fleet.deadlines.ready))


def _is_drop_in(name: str) -> bool:
    return ".d/" in name
