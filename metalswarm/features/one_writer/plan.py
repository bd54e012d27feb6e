"""Decisions about the wrapper of runc."""

from enum import StrEnum

from metalswarm.advice import on_host
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Plan
from metalswarm.features.every_member import OfEveryMember
from metalswarm.host.script import revision_of
from metalswarm.script_files import read_script

PATH = "/usr/local/sbin/runc"
"""First in the PATH of systemd's services. The wrapper thus needs no restart of Docker Engine, nor a setting of it."""
SCRIPT = read_script(__package__, "runc.sh")
_SIGNATURE = b"#!/bin/sh\n# Metalswarm's wrapper of runc"


class State(StrEnum):
    MISSING = "is missing"
    OUTDATED = "has other contents, or is not executable"
    FOREIGN = "is another program"
    BYPASSED = "is not called by Docker's default runtime"
    INSTALLED = "is installed"


def state_of(content: bytes | None, *, is_executable: bool) -> State:
    if content is None:
        return State.MISSING
    if content == SCRIPT.encode() and is_executable:
        return State.INSTALLED
    return State.OUTDATED if content.startswith(_SIGNATURE) else State.FOREIGN


def make_room(host: str) -> str:
    return f"run {on_host(host, f'mv --no-clobber {PATH} /usr/local/bin/runc')}, where the wrapper finds that runc"


class OneWriter(OfEveryMember[State]):
    name = "one_writer"
    revision = revision_of(SCRIPT)

    def plan(self, spec: bool | None, seen: State) -> Plan:
        is_as_wanted = seen is State.INSTALLED if spec else seen in (State.MISSING, State.FOREIGN)
        return Plan(() if is_as_wanted else (Difference("guard of bound volumes", f"{PATH} {seen}"),))


FEATURE = OneWriter()
