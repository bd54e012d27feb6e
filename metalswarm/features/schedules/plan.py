"""Decisions about the timer for scheduled jobs. It has no key: a label in a Compose file gives it to the managers."""

from metalswarm.actions import Step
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

    def describe(self, old: bool | None, new: bool | None, *, first: bool) -> Step:
        if new:
            return Step("python3 and a timer are installed for scheduled jobs")
        return Step("the timer for scheduled jobs is removed")


FEATURE = Schedules()
