"""A feature that is a program, on one host."""

from abc import abstractmethod

from metalswarm.features.contract import OnHost
from metalswarm.host.installation import install_packages, install_program, observe_program, remove_program
from metalswarm.host.program import HostProgram, ProgramState


class ProgramOnHost[Spec](OnHost[Spec, ProgramState]):
    @property
    @abstractmethod
    def program(self) -> HostProgram:
        """Declaration for this host. Without a spec, only its paths and names matter."""

    def observe(self) -> ProgramState:
        if self.spec is None and not self.change.expected:
            return ProgramState()
        return observe_program(self.ssh, self.program)

    def prepare(self) -> None:
        if self.spec is not None:
            install_packages(self.ctx, self.ssh, self.program)

    def apply(self) -> str:
        (remove_program if self.spec is None else install_program)(self.ctx, self.ssh, self.program)
        return ""
