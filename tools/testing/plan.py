"""Division of the tests into jobs, and their order."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

__all__ = ["Group", "groups_of", "in_order", "is_too_long"]

_LONGEST = 600
"""Seconds that a job should take at most, because an interrupted job starts over."""
_PRODUCTION = "lab/production (long)"
"""Job whose two emulated servers fill both processors, and need longer than that for their installation alone."""
_OVER_SSH = "lab/over_ssh (long)"
"""Job whose emulated server boots seven times, each time from the system before."""
_ENVIRONMENTS = "lab/environments (long)"
"""Job in which one client stays served through all steps of a guide."""
_APPLICATIONS = "lab/applications (long)"
"""Job in which the same clients stay served through all releases of two applications."""
_INGRESS, _APPLICATION_INGRESS = "lab/ingress (long)", "lab/application_ingress (long)"
"""Jobs on hosts with their own kernel, which start processes slowly. Three such hosts fill both processors."""
_TUTORIAL = "lab/tutorial (long)"
"""Job whose idle cluster needs up to one processor. Beside another job, it has too little left for its updates."""
_THREE_SERVERS, _THREE_KERNELS = "lab/three_servers ordinary (long)", "lab/three_servers own_kernel (long)"
"""Jobs in which one cluster goes through all steps of a guide, with a reboot of each host and a replacement."""
_REPLICATED = "lab/replicated_database (long)"
"""Job in which clients write to one database through all failures. Its idle cluster needs more than one processor."""
_RANDOM_FAULTS = "lab/random_faults (long)"
"""Job that strings faults together for a fixed time, on such a database."""
_STORY = "lab/main_path"
"""Job in which one cluster goes from its first update to the repair of a dead host."""
_EMULATED = ("boot_host", "boot_parts", "console", "first_rack", "media", "netboot", "over_ssh", "production")
_OWN_KERNEL = ("application_ingress", "ingress", "newest_engine", "own_kernel", "power_cut")


def is_too_long(job: str, seconds: float) -> bool:
    exempt = (_PRODUCTION, _OVER_SSH, _ENVIRONMENTS, _APPLICATIONS, _INGRESS, _APPLICATION_INGRESS, _RANDOM_FAULTS)
    return seconds > _LONGEST and job not in (*exempt, _STORY, _THREE_SERVERS, _THREE_KERNELS, _REPLICATED)


@dataclass(frozen=True)
class Group:
    """Tests of one module that run in one process.

    :ivar covers: directories and files that the module tests.
    :ivar size: number of tests.
    """

    suite: str
    job: str
    path: str
    covers: tuple[str, ...] = ()
    size: int = 1

    @property
    def name(self) -> str:
        # A module can have tests in several suites.
        return f"{self.job} (long)" if self.suite == "long" else self.job

    @property
    def is_emulated(self) -> bool:
        """It boots emulated servers or a kernel, which leave no processor time for a third job."""
        return self.path in (f"tests/lab/test_{name}.py" for name in (*_EMULATED, *_OWN_KERNEL))

    @property
    def needs_only_pulumi(self) -> bool:
        return self.path.startswith("tests/engine/")

    @property
    def runs_alone(self) -> bool:
        return self.name in (_PRODUCTION, _TUTORIAL, _INGRESS, _THREE_KERNELS, _REPLICATED, _RANDOM_FAULTS)

    @property
    def needs_built_kernel(self) -> bool:
        return self.name in (_THREE_KERNELS, "lab/routed own_kernel (long)")

    @property
    def needs_modern_hosts(self) -> bool:
        """Other jobs with modern hosts also run on ordinary ones."""
        in_lab = ("tests/lab/test_modern_host.py", "tests/lab/test_newest_engine.py")
        return self.path in (*in_lab, "tests/unit/host/test_uutils.py")

    def is_about(self, changed: Iterable[str]) -> bool:
        """Check for one of the changed files, or directories, among those that the module tests."""
        own = (*self.covers, self.path)
        return any(a == b or a.startswith(b + "/") or b.startswith(a + "/") for a in changed for b in own)


def groups_of(listing: Iterable[Sequence[Any]]) -> list[Group]:
    """Group the rows that `pytest --listing` has written."""
    counted = Counter((suite, job, path, tuple(covers)) for suite, job, path, covers in listing)
    return [Group(*row, size) for row, size in counted.items()]


def in_order(groups: Sequence[Group], changed: Sequence[str], seed: str) -> list[Group]:
    """Shuffle the groups, so that each gets its turn in some run, and put those of changed files first.

    Every module gets one job before any module gets a second one.
    """
    shuffled = list(groups)
    random.Random(seed).shuffle(shuffled)
    lots = {group.path: random.Random(seed + group.path).random() for group in groups}
    turn = {group: sum(other.path == group.path for other in shuffled[:at]) for at, group in enumerate(shuffled)}
    return sorted(shuffled, key=lambda group: (turn[group], not group.is_about(changed), lots[group.path]))
