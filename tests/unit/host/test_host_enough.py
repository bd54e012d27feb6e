"""A host held against `ready`: what is told of it, and that the next step fits what is wrong."""

import time
from dataclasses import dataclass, replace
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.errors import HostError, HostFault
from metalswarm.host.facts import FileSystem, Skew
from metalswarm.host.plan import shortfalls
from metalswarm.host.ready import check_enough
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.settings.sections.requirements import Expectations
from metalswarm.wait import Run
from tests.unit.host.test_host_plan import FACTS, SPEC

EXACT, AHEAD = Skew(0.0, 0.01), Skew(300.0, 0.01)


@dataclass
class Host:
    """A host of which only the clock is asked."""

    ahead: float
    synchronised: str = "yes"

    def run(self, argv: list[str], **how: Any) -> SimpleNamespace:
        said = str(time.time() + self.ahead) if argv[0] == "date" else self.synchronised
        return SimpleNamespace(stdout=said)


def hurried(*told: list[str]) -> Run:
    """A run that ends its waits at once. Its progress goes to the lists `told`."""
    cancel = SimpleNamespace(wait=lambda seconds=None: False, is_set=lambda: False)
    seconds = iter(range(10**6))
    progress = told[0].append if told else lambda line: None
    return Run(cancel=cancel, progress=progress, clock=lambda: float(next(seconds)))  # type: ignore[arg-type]


def refused(host: Host, **differs: Any) -> HostError:
    facts = replace(FACTS, **{key: value for key, value in differs.items() if key != "spec"})
    deadline = hurried().deadline(Deadlines(ready=20).ready)
    with pytest.raises(HostError) as caught:
        check_enough(host, differs.get("spec", SPEC), facts, deadline)  # type: ignore[arg-type]
    assert caught.value.fault is HostFault.NOT_READY
    return caught.value


def test_a_clock_that_is_waited_for_says_for_how_long_and_by_which_setting() -> None:
    error = refused(Host(300))
    assert error.what == "timeout after 20 s (deadlines.ready), waiting for: its clock is correct"
    assert error.tried == ("date",)
    assert "ahead of ours" in str(error.seen)
    assert "timedatectl set-ntp true" in str(error.next_step)


def test_a_clock_that_nobody_holds_in_step_is_told_by_what_was_asked() -> None:
    error = refused(Host(0, "no"), spec=replace(SPEC, expect=Expectations(time_sync=True)))
    assert error.tried == ("date, timedatectl",)
    assert "NTPSynchronized=no" in str(error.seen)


def test_what_is_too_small_is_told_at_once_without_a_word_of_clocks() -> None:
    error = refused(Host(0), memory=2**20)
    assert error.what == "the host does not meet the requirements in the configuration"
    assert "time" not in str(error.next_step)
    assert "stack file" in str(error.next_step)


def test_a_disk_that_cannot_be_written_to_has_the_cure_of_a_disk() -> None:
    error = refused(Host(0), read_only=("/var",))
    assert "for each in /var; do at=$(findmnt -no TARGET -T $each); mount -o remount,rw $at" in str(error.next_step)


FULL = (FileSystem("/var", 0, 10**6),)


def test_a_full_disk_refuses_a_new_host_and_only_warns_of_one_that_runs() -> None:
    error = refused(Host(0), file_systems=FULL)
    assert error.seen == "free space on /var: 0 bytes; required: at least 1 GiB"
    assert "du -xah /var |" in str(error.next_step)

    told: list[str] = []
    host: Any = Host(0)
    deadline = hurried(told).deadline(20)
    check_enough(host, SPEC, replace(FACTS, file_systems=FULL), deadline, running=True)
    assert told == [f"n1: continuing, although it is low on disk space: {error.seen}"]
    with pytest.raises(HostError, match="processors"):
        check_enough(host, SPEC, replace(FACTS, cpus=1, file_systems=FULL), deadline, running=True)


@pytest.mark.parametrize(
    ("differs", "skew", "sorts"),
    [
        ({}, AHEAD, ["set-ntp"]),
        ({"cpus": 1}, EXACT, ["hardware"]),
        ({"os_version": "11"}, EXACT, ["ready.os"]),
        ({"read_only": ("/var",)}, EXACT, ["remount,rw"]),
        ({"read_only": ("/var",), "memory": 1}, AHEAD, ["hardware", "set-ntp", "remount,rw"]),
    ],
)
def test_each_sort_of_shortfall_has_its_cure_and_no_other(
    differs: dict[str, Any], skew: Skew, sorts: list[str]
) -> None:
    words = "; ".join(each.next_step for each in shortfalls(SPEC, replace(FACTS, **differs), skew))
    assert [sort for sort in ("ready.os", "hardware", "set-ntp", "remount,rw") if sort in words] == sorts
