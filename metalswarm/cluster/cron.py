"""Cron expressions. The managers' timers run this module too, with Python 3.9 and its standard library."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta, timezone, tzinfo
from itertools import product
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

_UTC = timezone(timedelta(0))
_DAY = timedelta(days=1)
_LEAP_YEAR = [date(2000, 1, 1) + days * _DAY for days in range(366)]
_ITEM = re.compile(r"(?:\*|(?P<first>\w+)(?:-(?P<last>\w+))?)(?:/(?P<step>\d+))?", re.ASCII)
_NICKNAMES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}


@dataclass(frozen=True)
class _Field:
    title: str
    lowest: int
    highest: int
    names: str = ""

    def parse(self, text: str) -> frozenset[int]:
        return frozenset(number for item in text.lower().split(",") for number in self._range(item))

    def _range(self, item: str) -> range:
        match = _ITEM.fullmatch(item)
        if match is None:
            raise ValueError(f"has an unreadable {self.title}")
        first, last, step = self.lowest, self.highest, int(match["step"] or 1)
        if match["first"]:
            first = self._number(match["first"])
        if match["last"]:
            last = self._number(match["last"])
        elif match["first"] and not match["step"]:
            last = first
        if match["last"] == "sun" and first:
            last = 7
        if first > last:
            raise ValueError(f"has a backward range as its {self.title}")
        # Cron would take `*/90` minutes for every hour.
        if not 1 <= step <= self.highest + 1:
            raise ValueError(f"has a step outside 1 to {self.highest + 1} in its {self.title}")
        return range(first, last + 1, step)

    def _number(self, word: str) -> int:
        if word in self.names.split():
            return self.lowest + self.names.split().index(word)
        if not (word.isdigit() and self.lowest <= int(word) <= self.highest):
            raise ValueError(f"has its {self.title} outside {self.lowest} to {self.highest}")
        return int(word)


_FIELDS = (
    _Field("minute", 0, 59),
    _Field("hour", 0, 23),
    _Field("day of the month", 1, 31),
    _Field("month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"),
    _Field("day of the week", 0, 7, "sun mon tue wed thu fri sat"),
)


@dataclass(frozen=True)
class Cron:
    """A schedule. All times are Unix times.

    :ivar either_day: both day fields are restricted, so one match is enough.
    :ivar fixed_time: it names times of day, which a change of the clocks neither skips nor repeats.
    """

    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    either_day: bool
    fixed_time: bool
    zone: tzinfo

    @classmethod
    def parse(cls, text: str) -> Cron:
        """Read five fields or a nickname, after an optional `CRON_TZ=Europe/Berlin`.

        :raises ValueError: with a phrase like "has 6 fields".
        """
        zone, words = _split(text)
        minutes, hours, days, months, weekdays = (field.parse(words[index]) for index, field in enumerate(_FIELDS))
        any_minute, any_hour, any_day, _, any_weekday = (word.startswith("*") for word in words)
        either_day = not (any_day or any_weekday)
        if not either_day and not any(day.month in months and day.day in days for day in _LEAP_YEAR):
            raise ValueError("names a date that does not exist")
        weekdays = frozenset(day % 7 for day in weekdays)
        return cls(minutes, hours, days, months, weekdays, either_day, not (any_minute or any_hour), zone)

    def times_after(self, moment: int) -> Iterator[int]:
        """Yield the due times in their order, without an end."""
        day = datetime.fromtimestamp(moment, self.zone).date() - _DAY
        while True:
            for due in self._times_on(day):
                if due > moment:
                    moment = due
                    yield due
            day += _DAY

    def next_after(self, moment: int) -> int:
        return next(self.times_after(moment))

    def spell(self, moment: int) -> str:
        return f"{datetime.fromtimestamp(moment, self.zone):%Y-%m-%d %H:%M %Z}"

    def _times_on(self, day: date) -> list[int]:
        matches = (day.day in self.days) + (day.isoweekday() % 7 in self.weekdays)
        if day.month not in self.months or matches < (1 if self.either_day else 2):
            return []
        readings = (time(hour, minute) for hour, minute in product(self.hours, self.minutes))
        return sorted(due for reading in readings for due in self._moments(datetime.combine(day, reading, self.zone)))

    def _moments(self, reading: datetime) -> tuple[int, ...]:
        """Return the due times for a reading of the local clock, which may show it twice or never."""
        first, second = int(reading.timestamp()), int(reading.replace(fold=1).timestamp())
        if first <= second:
            return (first,) if self.fixed_time else (first, second)
        return self._moments(reading + timedelta(minutes=1)) if self.fixed_time else ()


def _split(text: str) -> tuple[tzinfo, list[str]]:
    words = text.split()
    zone: tzinfo = _UTC
    if words and words[0].startswith(("CRON_TZ=", "TZ=")):
        try:
            zone = ZoneInfo(words.pop(0).partition("=")[2])
        except (ZoneInfoNotFoundError, ValueError, OSError):
            raise ValueError("has an unknown time zone") from None
    expression = " ".join(words)
    words = _NICKNAMES.get(expression, expression).split()
    if len(words) != len(_FIELDS):
        raise ValueError(f"has {len(words)} instead of 5 fields")
    return zone, words
