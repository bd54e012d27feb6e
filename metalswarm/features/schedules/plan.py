"""Decisions about the timer for scheduled jobs. It has no key: a label in a Compose file gives it to the managers."""

from metalswarm.actions import Line
from metalswarm.features.timers.files import TimerProgram
from metalswarm.features.timers.plan import TimerFeature

PROGRAM = TimerProgram("schedules", "Start the scheduled jobs of the swarm")


class Schedules(TimerFeature[bool]):
    name = PROGRAM.feature

    @property
    def revision(self) -> str:
        return PROGRAM.revision

    def describe(self, old: bool | None, new: bool | None, *, first: bool) -> Line:
        if new:
            return Line("python3 and a timer are installed for scheduled jobs")
        return Line("the timer for scheduled jobs is removed")


FEATURE = Schedules()
