"""Decisions about the timer for scheduled jobs. It has no key: a label in a Compose file gives it to the managers."""

from metalswarm.actions import Line
from metalswarm.features.program_plan import ProgramFeature
from metalswarm.features.timers.files import timer_program

NAME = "schedules"
PROGRAM = timer_program(NAME, "Start the scheduled jobs of the swarm")


class Schedules(ProgramFeature[bool]):
    name = NAME
    subject = "timer for scheduled jobs"

    @property
    def revision(self) -> str:
        return PROGRAM.revision

    def describe(self, old: bool | None, new: bool | None, *, first: bool) -> Line:
        if new:
            return Line("python3 and a timer are installed for scheduled jobs")
        return Line("the timer for scheduled jobs is removed")


FEATURE = Schedules()
