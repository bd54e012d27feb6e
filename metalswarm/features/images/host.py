"""The timer that removes old images from a host."""

import re

from metalswarm.features.images.plan import SERVICE_UNIT, image_removal
from metalswarm.features.program_host import ProgramOnHost
from metalswarm.host.installation import observe_program
from metalswarm.host.program import HostProgram, ProgramState
from metalswarm.host.service import UNIT_FOLDER
from metalswarm.ssh.session import Ssh


class Host(ProgramOnHost[int]):
    @property
    def program(self) -> HostProgram:
        return image_removal(self.spec)

    def observe(self) -> ProgramState:
        """Look also if the state has no timer, because an adopted host may have one that the stack does not want."""
        return observe_program(self.ssh, self.program)


def kept_images(ssh: Ssh) -> int | None:
    """Return the number of tags that the host's timer keeps; None without one."""
    command = re.search(rb"^ExecStart=.* (\d+)$", ssh.read(f"{UNIT_FOLDER}/{SERVICE_UNIT}") or b"", re.MULTILINE)
    return int(command[1]) if command else None
