"""The wrapper of runc on a host. Another program in its place is neither replaced nor removed."""

from metalswarm.advice import on_host
from metalswarm.docker.runtime import bypassing_runtime, refuse_bypass
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import PlanRefused
from metalswarm.features.one_writer.plan import PATH, PROGRAM
from metalswarm.features.program_host import ProgramOnHost
from metalswarm.host.program import ProgramState
from metalswarm.ssh.session import Ssh

_SIGNATURE = b"#!/bin/sh\n# Metalswarm's wrapper of runc"
_FOREIGN = f"{PATH} is another program"


class Host(ProgramOnHost[bool]):
    program = PROGRAM
    _is_foreign = False

    def observe(self) -> ProgramState:
        state = super().observe()
        self._is_foreign = bool(state.faults) and not has_wrapper(self.ssh)
        if self._is_foreign:
            return ProgramState(True, (_FOREIGN,)) if self.spec else ProgramState()
        if self.spec and state.exists and not state.faults and bypassing_runtime(self.ssh, briefly=True):
            return ProgramState(True, (f"{PATH} is not called by Docker's default runtime",))
        return state

    def prepare(self) -> None:
        if self._is_foreign:
            move = on_host(self.host, f"mv --no-clobber {PATH} /usr/local/bin/runc")
            raise PlanRefused(
                "cannot install the wrapper of runc that keeps a second container from a bound volume, "
                f"because {_FOREIGN}",
                host=self.host,
                next_step=f"run {move}, where the wrapper finds that runc",
            )

    def verify(self) -> None:
        if self.spec:
            refuse_bypass(self.ssh, EngineSpec.of(self.ctx.fleet, self.host))


def has_wrapper(ssh: Ssh) -> bool:
    """Return True if a host has the wrapper of any version."""
    return (ssh.read(PATH) or b"").startswith(_SIGNATURE)
