"""Waits with a deadline, progress lines and cancellation; all waits of Metalswarm use this module."""

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.actions import Action
from metalswarm.errors import Cancelled, ClusterError, HostError, HostFault, MetalError

# Timeout of a single check. A running host answers in well under a second.
LOOK_SECONDS = 15.0
# Longest pause between two progress lines of one wait.
_LONGEST_SILENCE = 30.0
# A condition that begins with one of these has the host as its subject.
_VERBS = ("is ", "has ", "leads ", "may ")


class Limit(float):
    """A number of seconds with the name of its setting, so that an error can say which setting to increase.

    :ivar setting: its path ("deadlines.boot"); for a sum, all paths ("deadlines.boot + 3 x deadlines.swarm").
    """

    setting: str

    def __new__(cls, seconds: float, setting: str = "") -> Limit:
        limit = super().__new__(cls, seconds)
        limit.setting = setting
        return limit

    def __add__(self, other: float) -> Limit:
        parts = (self.setting, getattr(other, "setting", ""))
        return Limit(float(self) + float(other), " + ".join(parts) if all(parts) else "")

    def __mul__(self, times: float) -> Limit:
        if times == 1:
            return self
        whole = f"({self.setting})" if " + " in self.setting else self.setting
        return Limit(float(self) * times, f"{times:g} x {whole}" if whole else "")

    __rmul__ = __mul__


@dataclass(frozen=True)
class Run:
    """Cancellation, progress and clock of the current run.

    :ivar cancel: set when the engine or the user cancels the run.
    :ivar progress: shows one short line, on the current resource if there is one.
    :ivar clock: monotonic seconds.
    :ivar orphaned: returns True if the run ends because its parent process died.
    :ivar record: notes an action in the log of the update.
    """

    cancel: threading.Event = field(default_factory=threading.Event)
    progress: Callable[[str], None] = lambda line: None
    clock: Callable[[], float] = time.monotonic
    orphaned: Callable[[], bool] = lambda: False
    record: Callable[[Action], None] = lambda action: None

    def pause(self, seconds: float, *, host: str | None = None) -> None:
        """Wait `seconds`. A cancelled run raises :class:`Cancelled` at once."""
        if self.cancel.wait(max(0.0, seconds)):
            raise Cancelled("cancelled while waiting", host=host, next_step="run the same command again; it resumes")

    def deadline(self, seconds: float) -> Deadline:
        """Start a deadline.

        :param seconds: a :class:`Limit` if the value comes from a setting, so that errors can name that setting.
        """
        return Deadline(self.clock() + seconds, seconds, self, getattr(seconds, "setting", ""))


@dataclass(frozen=True)
class Deadline:
    """The end of the time for a whole operation, retries included.

    :ivar at: monotonic seconds.
    :ivar seconds: original length, for messages.
    :ivar setting: path of the setting that gives the length, or empty.
    """

    at: float
    seconds: float
    run: Run
    setting: str = ""

    def __str__(self) -> str:
        """Return the length and its setting, as in "300 s (deadlines.ready)"."""
        length = f"{self.seconds:.0f} s" if self.seconds >= 10 else f"{self.seconds:.2g} s"
        return f"{length} ({self.setting})" if self.setting else length

    def late(self, what: str) -> str:
        """Return the message for a condition that was not met in time."""
        return f"timeout after {self}, waiting for: {what}"

    @property
    def remaining(self) -> float:
        return self.at - self.run.clock()

    @property
    def passed(self) -> bool:
        return self.remaining <= 0

    def within(self, seconds: float) -> Deadline:
        """Return the earlier of this deadline and `seconds` from now."""
        left = max(0.0, self.remaining)
        if seconds <= left:
            return self.run.deadline(seconds)
        part = f"rest of {self.setting}" if self.setting and left < self.seconds - 1 else self.setting
        return Deadline(self.at, left, self.run, part.replace("rest of rest of", "rest of"))

    def look(self, seconds: float) -> Deadline:
        """Return a deadline of at most `seconds` for one of several checks in a wait.

        The check shows no progress of its own: its short timeout would look like that of the whole wait.
        """
        return replace(self.within(seconds), run=replace(self.run, progress=lambda line: None))


@dataclass(frozen=True)
class Pending:
    """The result of a probe whose condition is not met yet.

    :ivar seen: the observation, which is part of the error at the deadline.
    :ivar last: if given, the wait returns it at the deadline in place of the error.
    :ivar advanced: the probe has made a step itself, so the pauses start over with the shortest.
    :ivar is_awaited: see :meth:`awaiting`.
    """

    seen: str
    last: Any = ...
    advanced: bool = False
    is_awaited: bool = False

    @classmethod
    def awaiting(cls, subject: str) -> Pending:
        """Return a result whose progress line is short: "waiting for" and the subject, with its reason in brackets."""
        return cls(subject, is_awaited=True)


def spell_seconds(seconds: float) -> str:
    """Write a time as people say it: hours and minutes from one hour on."""
    minutes = round(seconds / 60)
    return f"{seconds:.0f} s" if seconds < 3600 else f"{minutes // 60} h {minutes % 60} min"


class Progress:
    """Progress lines of one wait: one for each new observation, and repeated ones after 1, 3, 7, 15 s and so on.

    :param what: the condition as a clause.
    """

    def __init__(self, what: str, deadline: Deadline, host: str | None) -> None:
        self._condition = what.removeprefix(f"{host} ")  # `_tell` adds the host
        self._deadline = deadline
        self._host = host
        self._started = deadline.run.clock()
        self._shown, self._due, self._gap = "", 0.0, 1.0

    def waiting(self, seen: str, *, is_awaited: bool = False) -> None:
        """Show the last observation.

        :param is_awaited: it names what the wait is for, and replaces the condition.
        """
        waited = self._deadline.run.clock() - self._started
        if seen != self._shown or waited >= self._due:
            subject = "it " if self._condition.startswith(_VERBS) else ""
            times = f"{spell_seconds(waited)} of {spell_seconds(self._deadline.seconds)}"
            what = f"for {seen}" if is_awaited else f"until {subject}{self._condition} ({seen})"
            self._tell(f"waiting {what}, {times}")
            # A hundred hosts may wait at once, so repeated lines become rarer to keep logs short.
            self._shown, self._due, self._gap = seen, waited + self._gap, min(self._gap * 2, _LONGEST_SILENCE)

    def done(self) -> None:
        """Show that the condition is met, if the wait was shown."""
        if self._shown:
            self._tell(f"{self._condition}, after {self._deadline.run.clock() - self._started:.0f} s")

    def _tell(self, line: str) -> None:
        self._deadline.run.progress(f"{self._host}: {line}" if self._host else line)


# The first pause of a wait is this part of its interval, and doubles until it reaches it.
_SOONER = 8


def wait_until[T](
    what: str,
    probe: Callable[[], T | Pending],
    *,
    deadline: Deadline,
    next_step: str = "",
    tried: Sequence[str] = (),
    fault: HostFault | None = None,
    fail: Callable[[str, str], MetalError] | None = None,
    interval: float = 1.0,
    soon: bool = True,
    host: str | None = None,
    passing: tuple[type[MetalError], ...] = (),
) -> T:
    """Call `probe` until it returns something other than :class:`Pending`.

    :class:`Progress` shows every new observation.

    :param what: the condition as a clause ("SSH answers").
    :param next_step, tried: parts of the error at the deadline.
    :param fault: makes that error a :class:`HostError`; without it, a :class:`ClusterError`.
    :param fail: creates the error from the message and the last observation.
    :param interval: seconds between the end of one probe and the start of the next.
    :param soon: let the first probes follow sooner.
    :param passing: errors of a probe that count as "not yet".
    :raises Cancelled: the run was cancelled.
    """
    progress = Progress(what, deadline, host)
    pause = interval / _SOONER if soon else interval
    while True:
        try:
            answer: Any = probe()
        except passing as error:
            answer = Pending(str(error).replace("\n", " "))
        if not isinstance(answer, Pending):
            progress.done()
            return answer  # type: ignore[no-any-return]
        last = answer.seen
        progress.waiting(last, is_awaited=answer.is_awaited)
        if deadline.remaining <= interval:
            if answer.last is not ...:
                return answer.last  # type: ignore[no-any-return]
            late = deadline.late(what)
            if fail is not None:
                failure = fail(late, last)
                failure.host = failure.host or host
                raise failure
            if fault is not None:
                raise HostError(late, fault=fault, host=host, tried=tried, seen=last, next_step=next_step)
            raise ClusterError(late, host=host, tried=tried, seen=last, next_step=next_step)
        pause = interval / _SOONER if answer.advanced else pause
        deadline.run.pause(pause, host=host)
        pause = min(interval, pause * 2)
