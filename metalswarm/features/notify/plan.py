"""Decisions about the timer for notifications."""

from dataclasses import replace

from metalswarm.actions import Step
from metalswarm.features.notify.spec import NAME, NotifySpec
from metalswarm.features.program_plan import ProgramFeature
from metalswarm.features.timers.files import timer_program

PROGRAM = timer_program(NAME, "Post the faults of the cluster to its webhook")


class Notify(ProgramFeature[NotifySpec]):
    name = NAME
    subject = "timer for notifications"
    spec_type = NotifySpec

    @property
    def revision(self) -> str:
        return PROGRAM.revision

    def describe(self, old: NotifySpec | None, new: NotifySpec | None, *, first: bool) -> Step:
        if new is None:
            return Step("the timer for notifications is removed")
        targets = f"the URL in secret {new.webhook}"
        if new.heartbeat:
            targets += f", and heartbeats to the URL in secret {new.heartbeat}"
        is_tested = new.manager and (old is None or old.digest != new.digest or not old.manager)
        tested = "; a test message checks the URL" if is_tested else ""
        if old is None:
            return Step(f"python3 and a timer are installed, which sends notifications to {targets}{tested}")
        if replace(old, digest=new.digest) == new:
            targets += " (new value)"
        return Step(f"notifications go to {targets}{tested}")


FEATURE = Notify()
