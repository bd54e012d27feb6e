"""The programs that features leave on the hosts. Their files are stored, but no unit runs."""

from typing import TYPE_CHECKING

from metalswarm.host.installation import files_of
from metalswarm.host.program import HostProgram, ProgramState
from metalswarm.host.script import as_bytes
from metalswarm.host.service import unit_files

if TYPE_CHECKING:
    from tests.simulator.connections import Ssh


def _contents(program: HostProgram) -> dict[str, bytes]:
    return {file.path: as_bytes(file.content) for file in (*files_of(program), *unit_files(program.units))}


def observe(ssh: Ssh, program: HostProgram) -> ProgramState:
    wanted = _contents(program)
    stored = ssh.read_all(*wanted)
    if all(content is None for content in stored):
        return ProgramState()
    if stored != [*wanted.values()]:
        return ProgramState(True, ("other content",))
    return ProgramState(True, ("the setup has not finished",) if program.unfinished_mark in ssh.host.files else ())


def install(ctx: object, ssh: Ssh, program: HostProgram) -> None:
    ssh.check()
    ssh.host.files |= _contents(program)


def remove(ctx: object, ssh: Ssh, program: HostProgram) -> None:
    ssh.check()
    for path in _contents(program):
        ssh.host.files.pop(path, None)
