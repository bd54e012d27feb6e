"""The table of failures in the manual. No I/O."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from bench.figures import table_of

_HEAD = ("failure", "static page", "bound database", "replicated database")
_UNMEASURED = ["not measured"] * 3


@dataclass(frozen=True)
class Damage:
    """What a failure has cost one site.

    :ivar pause: the longest time without an acknowledged write, in seconds.
    :ivar lost: acknowledged writes that the site no longer has.
    :ivar commands: that a person has needed to bring the site back.
    """

    pause: float
    lost: int
    commands: int

    def __str__(self) -> str:
        lost = f"**{self.lost}**" if self.lost else "0"
        return f"{_seconds(self.pause)} / {lost} / {self.commands}"


@dataclass(frozen=True)
class Row:
    """:ivar static_pause: the longest time without an answer for a page that needs no database."""

    static_pause: float
    bound: Damage
    replicated: Damage

    @property
    def cells(self) -> list[str]:
        return [_seconds(self.static_pause), str(self.bound), str(self.replicated)]


def updated_table(page: str, titles: Sequence[str], rows: Mapping[str, Row]) -> str:
    """Return a table with the new rows. Each other failure keeps the row that it has in the page."""
    cells = {title: rest.split(" | ") for title, rest in re.findall(r"^\| (.+?) \| (.+) \|$", page, re.MULTILINE)}
    cells |= {title: row.cells for title, row in rows.items()}
    return table_of([_HEAD, *([title, *cells.get(title, _UNMEASURED)] for title in titles)])


def _seconds(seconds: float) -> str:
    return f"{seconds:.1f} s" if seconds < 100 else f"{seconds:.0f} s"
