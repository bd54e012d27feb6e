"""Results of test jobs, and the summary of a run."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from tools.testing.plan import is_too_long

# A test, a module that cannot be imported, and a job that has crashed or ended early.
_OWN_FAILURE = re.compile(r"::|\.py$|\(exit code |ended before its last test$")
_FLAKY = " (flaky: passed at a second attempt)"


@dataclass(frozen=True)
class Result:
    """Result of one job.

    :ivar failed: names of the tests.
    :ivar skipped: the reason of each test.
    :ivar flaky: tests that failed, and passed in a second run.
    :ivar left_out: number of tests for which the time budget had no room.
    :ivar seeds: the line in which the job has named its random seeds.
    :ivar lengthy: the job may take over ten minutes.
    """

    passed: int = 0
    failed: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    flaky: list[str] = field(default_factory=list)
    left_out: int = 0
    seconds: float = 0
    seeds: str = ""
    lengthy: bool = False

    @classmethod
    def of(cls, name: str, code: int, rows: Iterable[Sequence[str]], seconds: float) -> Result:
        """Judge a job by its exit code and the rows that `pytest --results` has written."""
        last = _outcomes(rows)
        failed = [test for test, (outcome, _) in last.items() if outcome == "failed"]
        return cls(
            passed=sum(outcome == "passed" for outcome, _ in last.values()),
            failed=failed or ([f"{name} (exit code {code})"] if code else []),
            skipped=[reason for outcome, reason in last.values() if outcome == "skipped"],
            seconds=seconds,
        )

    @property
    def complete(self) -> bool:
        return not (self.failed or self.skipped or self.left_out)

    @property
    def is_slow(self) -> bool:
        return is_too_long(self.seconds, lengthy=self.lengthy)

    @property
    def failed_tests(self) -> list[str]:
        """Tests that have failed at least once, and crashes of the job. An interruption is no such failure."""
        return [name for name in (*self.failed, *self.flaky) if _OWN_FAILURE.search(name)]

    def retried(self, second: Result, first_rows: Iterable[Sequence[str]]) -> Result:
        """Return the result of a failed job after its second run. A test that failed only then has not passed."""
        if second.complete:
            return replace(second, flaky=self.failed)
        more = [name for name in second.failed if name not in self.failed]
        passed = sum(outcome == "passed" and test not in more for test, (outcome, _) in _outcomes(first_rows).items())
        # If the first run was cut short, its passed rows do not count.
        return replace(self, passed=min(self.passed, passed), failed=[*self.failed, *more])


def _outcomes(rows: Iterable[Sequence[str]]) -> dict[str, tuple[str, str]]:
    """Return the last outcome and reason of each test. A failed teardown follows the row of its test."""
    return {test: (outcome, reason) for test, outcome, reason in rows}


def counting_flaky(results: Mapping[str, Result]) -> dict[str, Result]:
    """Count the tests that passed only at a second attempt as failed. Most of them show a race in the product."""
    counted = dict(results)
    for name, result in results.items():
        if result.complete and result.flaky:
            passed = result.passed - sum("::" in test for test in result.flaky)
            counted[name] = replace(result, passed=passed, failed=[test + _FLAKY for test in result.flaky])
    return counted


def is_success(results: Mapping[str, Result]) -> bool:
    """Check that tests ran, and that none failed or was skipped."""
    return any(one.passed for one in results.values()) and not any(
        one.failed or one.skipped for one in results.values()
    )


def summary(results: Mapping[str, Result]) -> list[str]:
    """Return the last lines of a run."""
    every = results.values()
    failed = [test for one in every for test in one.failed]
    # An incomplete job may not have reached the test that failed earlier.
    flaky = [test for one in every for test in one.flaky if one.complete or test + _FLAKY in one.failed]
    skipped = Counter(reason for one in every for reason in one.skipped)
    left_out = sum(one.left_out for one in every)
    return [
        *(one.seeds for one in every if one.seeds),
        *(f"slow: {name} took {one.seconds:.0f} s; split it" for name, one in results.items() if one.is_slow),
        *(f"flaky: {test}" for test in flaky),
        *(f"could not run {count} of the tests: {reason}" for reason, count in skipped.items()),
        *(f"failed: {test}" for test in failed),
        f"{len(flaky)} flaky, {left_out} left out" + (" for lack of time (`make test-full` runs all)" * bool(left_out)),
        f"{sum(one.passed for one in every)} passed, {len(failed)} failed, {skipped.total()} skipped",
    ]
