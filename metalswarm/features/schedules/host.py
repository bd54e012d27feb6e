"""The timer for scheduled jobs on a manager."""

from metalswarm.features.schedules.plan import PROGRAM
from metalswarm.features.timers.host import TimerOnHost


class Host(TimerOnHost[bool]):
    program = PROGRAM
