"""The choice of messages: one when a fault has lasted, and one when it is over. No I/O; runs on hosts."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Optional

_LONGEST_LINE = 350
_MOST_UNSENT = 200
_LONGEST_ABSENCE = 120
_PLANNED_SECONDS = 3600


@dataclass(frozen=True)
class Fault:
    """Something that is wrong now.

    :ivar patience: seconds for which it must last before a message says so. To count as resolved, it must be absent
        for the same time, but for at most two minutes.
    :ivar advice: for the first message.
    """

    text: str
    patience: int = 0
    advice: str = ""


Faults = Mapping[str, Optional[Fault]]  # noqa: UP045
"""By subject. None is for a subject that is out of service as planned, or unknown: no alert begins or ends."""


SEE_STATUS = "`metalswarm status` shows what to do"


def planned(subject: str, state: str, name: str = "") -> dict[str, Fault | None]:
    """Exempt a subject during planned work. The exemption ends, because a killed update never finishes that work.

    :param name: for the message, if it is not the subject.
    """
    overdue = Fault(f"{name or subject} {state} for over an hour", _PLANNED_SECONDS, SEE_STATUS)
    return {subject: None, f"{subject}, planned": overdue}


@dataclass(frozen=True)
class Alert:
    """A fault that is remembered.

    :ivar since, absent_since: Unix times; the second is 0 while the fault lasts.
    """

    text: str
    patience: int
    since: int
    announced: bool = False
    absent_since: int = 0


@dataclass(frozen=True)
class Alerts:
    """The remembered faults by subject, and the messages that the webhook has not accepted yet."""

    active: Mapping[str, Alert] = field(default_factory=dict)
    unsent: tuple[str, ...] = ()

    @classmethod
    def of(cls, content: Mapping[str, Any]) -> Alerts:
        active = {subject: Alert(**alert) for subject, alert in content.get("active", {}).items()}
        return cls(active, tuple(content.get("unsent", ())))

    def after(self, faults: Faults, now: int) -> Alerts:
        begun = {
            subject: Alert(_line(fault), fault.patience, now) for subject, fault in faults.items() if fault is not None
        }
        active, unsent = {}, [*self.unsent]
        for subject, alert in sorted({**begun, **self.active}.items()):
            kept, message = _present(alert, faults[subject], now) if subject in faults else _absent(alert, now)
            if kept:
                active[subject] = kept
            if message:
                unsent.append(message)
        if len(unsent) > _MOST_UNSENT:
            unsent = ["older messages were dropped; run `metalswarm status`", *unsent[1 - _MOST_UNSENT :]]
        return Alerts(active, tuple(unsent))


def _present(alert: Alert, fault: Fault | None, now: int) -> tuple[Alert | None, str]:
    if alert.announced:
        return replace(alert, absent_since=0), ""
    if fault is None:
        return None, ""
    if now - alert.since < alert.patience:
        return alert, ""
    message = f"{_line(fault)} (since {_spell(alert.since)})"
    return replace(alert, text=_line(fault), announced=True), f"{message}. {fault.advice}" if fault.advice else message


def _absent(alert: Alert, now: int) -> tuple[Alert | None, str]:
    if not alert.announced:
        return None, ""
    end = alert.absent_since or now
    if now - end < min(alert.patience, _LONGEST_ABSENCE):
        return replace(alert, absent_since=end), ""
    return None, f"resolved at {_spell(end)}: {alert.text}"


def _line(fault: Fault) -> str:
    return " ".join(fault.text.split()).encode()[:_LONGEST_LINE].decode(errors="ignore")


def _spell(moment: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(moment))
