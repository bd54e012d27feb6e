"""The watchdog's service on a host."""

from metalswarm.features.program_host import ProgramOnHost
from metalswarm.features.watchdog.plan import PROGRAM


class Host(ProgramOnHost[bool]):
    program = PROGRAM
