"""A run of test jobs. It saves each result at once, so that the run can be resumed."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from tools.cache import ToolError
from tools.idle import Idle
from tools.jobs import Job, log_path, run_jobs
from tools.testing.results import Result

_TIMEOUT = 1800


@dataclass(frozen=True)
class Check:
    """Command that tests something.

    :ivar seconds: its usual length.
    :ivar size: number of tests, if known.
    :ivar alone: no other check runs at the same time.
    :ivar lengthy: it may take over ten minutes.
    """

    name: str
    command: Sequence[str]
    seconds: float
    size: int = 1
    environment: Mapping[str, str] = field(default_factory=dict)
    alone: bool = False
    lengthy: bool = False


def read_results(file: Path) -> dict[str, Result]:
    """Read the results that a run has saved; a missing file has none.

    :raises ToolError: the file is damaged.
    """
    try:
        saved = json.loads(file.read_text(encoding="utf-8")) if file.exists() else {}
    except ValueError as error:
        raise ToolError(f"reading {file}", seen=str(error), next_step="copy it again; or delete it") from None
    return {name: Result(**values) for name, values in saved.items()}


class Run:
    """Results by job.

    :param resume: do not repeat the jobs that have passed according to `file`.
    :param is_same_code: returns False if the code differs from that at the start. The job then counts as failed.
    :param written_within: lists the files that were written in the last seconds. A job that ran then counts as failed.
    :param locks: file descriptors that jobs keep open, also after this process was killed.
    :ivar on_result: is called with the name and the result of each job that has ended or was interrupted.
    """

    def __init__(
        self,
        file: Path,
        logs: Path,
        *,
        resume: bool = False,
        is_same_code: Callable[[], bool] = lambda: True,
        written_within: Callable[[float], Sequence[str]] = lambda seconds: (),
        locks: Sequence[int] = (),
    ) -> None:
        self.is_same_code, self._written_within = is_same_code, written_within
        self.on_result: Callable[[str, Result], None] = lambda name, result: None
        saved = read_results(file) if resume else {}
        self.results = {name: one for name, one in saved.items() if one.complete}
        self._unfinished = {name: one for name, one in saved.items() if not one.complete}
        self._file, self._logs, self._locks = file, logs, locks
        self._save()

    def record(self, name: str, result: Result) -> None:
        changed = [] if self.is_same_code() else [f"{name} has run on changed code; see `git status`"]
        flaky = sorted({*result.flaky, *self._failed_before(name)} - {*result.failed})
        self.results[name] = replace(result, failed=[*result.failed, *changed], flaky=flaky)
        self._save()
        self.on_result(name, self.results[name])

    def check(self, checks: Sequence[Check], *, lanes: int, until: float | None = None, fills: bool = False) -> None:
        """Run the checks that have no result yet.

        :param until: monotonic seconds; tests that have not ended by then are left out.
        :param fills: start one more check while the processors are partly idle.
        """
        pending = [check for check in checks if check.name not in self.results]
        for name in (check.name for check in pending):
            self.results[name] = Result(failed=[f"{name} did not finish"], flaky=self._failed_before(name))
        self._save()
        self._run(pending, lanes, until, again=False, fills=fills)

    def retry(self, checks: Sequence[Check], *, until: float | None = None) -> None:
        """Run each failed check again, alone, to tell flaky tests from broken ones."""
        self._run([check for check in checks if self.results[check.name].failed], 1, until, again=True)

    def _run(
        self, checks: Sequence[Check], lanes: int, until: float | None, *, again: bool, fills: bool = False
    ) -> None:
        jobs: dict[Job, Check] = {}
        for check in checks:
            name = f"{check.name} again" if again else check.name
            # Options of the user's shell could deselect tests, or test another commit.
            environment = {**check.environment, "PYTEST_ADDOPTS": "", "METALSWARM_TEST_COMMIT": ""}
            job = Job(name, check.command, seconds=check.seconds, environment=environment, inherits=self._locks)
            job.alone = check.alone
            # The end of a time budget must not hide a job that hangs. On a busy machine, jobs take five times as long.
            job.timeout = 300 + 6 * check.seconds if until else max(_TIMEOUT, 3 * check.seconds)
            self._rows(job.name).unlink(missing_ok=True)
            self._rows(job.name).with_suffix(".size").write_text("0")
            if "pytest" in job.command:
                job.command = [*job.command, f"--results={self._rows(job.name)}"]
            jobs[job] = check

        def ended(job: Job) -> None:
            check = jobs.pop(job)
            result = Result.of(check.name, 0 if job.cut_short else job.code or 0, self._read_rows(job.name), job.length)
            size = max(check.size, int(self._rows(job.name).with_suffix(".size").read_text() or 0))
            missing = size - result.passed - len(result.failed + result.skipped)
            if job.cut_short or job.code is None:
                # Tests have not passed before their fixtures have ended.
                result = replace(result, passed=0, left_out=missing + result.passed)
            elif missing > 0 and not result.failed and "pytest" in job.command:
                result = replace(result, failed=[f"{check.name} ended before its last test"])
            failed = [*result.failed, *self._reverted_edits(job)]
            result = replace(result, failed=failed, seeds=job.seeds, lengthy=check.lengthy)
            if again:
                result = self.results[check.name].retried(result, self._read_rows(check.name))
            self.record(check.name, result)

        def interrupting() -> None:
            for job, check in jobs.items():
                self._note_interrupted(check.name, job)

        idle = Idle()
        has_room = idle.has_room if fills else lambda: False
        run_jobs(
            list(jobs), self._logs, lanes=lanes, has_room=has_room, until=until, ended=ended, interrupting=interrupting
        )
        for never_started in list(jobs):
            ended(never_started)

    def _note_interrupted(self, name: str, job: Job) -> None:
        """Keep a job's failures for the resumed run. Later ones do not count, because the signal may cause them."""
        seen, before = Result.of(name, 0, self._read_rows(job.name), 0), self.results[name]
        self.results[name] = replace(before, flaky=sorted({*before.flaky, *seen.failed} - {*before.failed}))
        self._save()
        self.on_result(name, self.results[name])

    def _read_rows(self, name: str) -> list[list[str]]:
        rows = self._rows(name)
        return [*map(json.loads, rows.read_text(encoding="utf-8").splitlines())] if rows.exists() else []

    def _reverted_edits(self, job: Job) -> list[str]:
        """Return a failure if the code is as before, but may have differed while the job ran."""
        written = self._written_within(time.monotonic() - job.started) if job.length else ()
        return [f"{job.name} has run while {written[0]} was edited"] if written and self.is_same_code() else []

    def _failed_before(self, name: str) -> list[str]:
        return self._unfinished.get(name, Result()).failed_tests

    def _rows(self, name: str) -> Path:
        return log_path(self._logs, name).with_suffix(".jsonl")

    def _save(self) -> None:
        self._file.parent.mkdir(parents=True, exist_ok=True)
        draft = self._file.with_suffix(".new")
        every = self._unfinished | self.results
        draft.write_text(json.dumps({name: asdict(one) for name, one in every.items()}), encoding="utf-8")
        draft.replace(self._file)
