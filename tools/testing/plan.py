"""Division of the tests into jobs, and their order."""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

_LONGEST = 600
"""Seconds that a job should take at most, because an interrupted job starts over."""


def is_too_long(seconds: float, *, lengthy: bool) -> bool:
    return seconds > _LONGEST and not lengthy


@dataclass(frozen=True)
class Group:
    """Tests of one module that run in one process.

    :ivar covers: directories and files that the module tests.
    :ivar size: number of tests.
    :ivar marks: marks of its tests; tests/suites.py explains them.
    """

    suite: str
    job: str
    path: str
    covers: tuple[str, ...] = ()
    size: int = 1
    marks: frozenset[str] = frozenset()

    @property
    def name(self) -> str:
        # A module can have tests in several suites.
        return f"{self.job} (long)" if self.suite == "long" else self.job

    @property
    def sources(self) -> tuple[str, ...]:
        return (*self.covers, self.path)

    @property
    def needs_only_pulumi(self) -> bool:
        return self.path.startswith("tests/engine/")

    def is_about(self, changed: Iterable[str]) -> bool:
        """Check for one of the changed files, or directories, among those that the module tests."""
        return any(a == b or a.startswith(b + "/") or b.startswith(a + "/") for a in changed for b in self.sources)


def groups_of(listing: Iterable[Sequence[Any]]) -> list[Group]:
    """Group the rows that `pytest --listing` has written."""
    groups: dict[tuple[str, str], Group] = {}
    for suite, job, path, covers, marks in listing:
        group = groups.get((suite, job), Group(suite, job, path, tuple(covers), size=0))
        groups[suite, job] = replace(group, size=group.size + 1, marks=group.marks.union(marks))
    return list(groups.values())


def in_order(groups: Sequence[Group], changed: Sequence[str], seed: str) -> list[Group]:
    """Shuffle the groups, so that each gets its turn in some run, and put those of changed files first.

    Every module gets one job before any module gets a second one.
    """
    shuffled = list(groups)
    random.Random(seed).shuffle(shuffled)
    lots = {group.path: random.Random(seed + group.path).random() for group in groups}
    turn = {group: sum(other.path == group.path for other in shuffled[:at]) for at, group in enumerate(shuffled)}
    return sorted(shuffled, key=lambda group: (turn[group], not group.is_about(changed), lots[group.path]))
