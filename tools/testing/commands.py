"""Steps of `make test`, `test-integration`, `test-long`, `test-changed`, `test-full` and `test-lab`."""

from __future__ import annotations

import fcntl
import functools
import json
import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from tools.cache import CACHE, ROOT, SHARED, ToolError, is_cached, say, usable
from tools.gobuild import COMPILER_FLAGS
from tools.golang import go_variables
from tools.jobs import Job, run_jobs
from tools.kernel import FOLDER as KERNEL_FOLDER
from tools.machine import install_advice, missing_packages
from tools.prepare import LOGS, PYTHON, preparation, tool
from tools.testing.checkout import changed_files, commit_day, fingerprint, written_within
from tools.testing.passed import PassedJobs
from tools.testing.plan import Group, groups_of, in_order
from tools.testing.results import Result, counting_flaky, is_success, summary
from tools.testing.run import Check, Run, read_results

SUITES = ("quick", "integration", "long")

_RESULTS = ROOT / ".metalswarm" / "results"
_DURATIONS = ROOT / "tests" / "durations.json"
_PYTEST = (PYTHON, "-m", "pytest", "-q")
_UNIT = ("tests/unit", "tests/simulator")
_UNIT_JOBS = {
    "process tests": ("cli", "discover", "host", "machine", "netboot", "project", "tools"),
    "model tests": ("cluster", "components", "features", "providers", "rollout", "settings"),
}
"""Directories of `tests/unit` whose quick tests have their own job. With workers, each would collect all modules."""
_BMC = "tests/bmc"
_BMC_WORKERS = 8
"""The quick BMC tests wait for timeouts nearly all the time."""
_UNKNOWN = 240.0
_MODERN = ("dockerd", "uutils")
"""Builds for modern hosts. They would use up most of a time budget."""
_SHORT_SECONDS = 25
_LAB_MINUTES = 5
"""Shortest time budget for which the preparation of virtual and emulated servers is worth its minutes."""
_RETRY = 360
"""Seconds after the time budget in which failed long tests may run again."""


def run_tests(
    suites: Sequence[str], *, folder: str | None = None, minutes: float | None = None, only_due: bool = False
) -> int:
    """Prepare this machine and run tests; return an exit code. A run of all suites can be resumed.

    :param folder: run only the long tests that cover this directory.
    :param minutes: time budget of the long tests, after their preparation; with other suites, of the whole run.
        It leaves out only tests of the last suite.
    :param only_due: of the long tests, run only the stories and those whose sources have changed since they passed.
    :raises ToolError: this machine cannot run the tests.
    """
    started = time.monotonic()
    _require(suites)
    if folder and not (ROOT / folder).exists():
        raise ToolError(f"FOLDER={folder}", seen="no such path", next_step="name a directory like metalswarm/swarm")
    full = suites == SUITES and not minutes
    code = fingerprint(ROOT) if full else ""
    file = usable(_RESULTS) / (f"full-{code}.json" if full else f"{'-'.join(suites)}.json")
    if full and not code:
        say("this is not a git repository, so an interrupted run starts over")
    run = _open_run(file, code)
    # Last, so that an installed Docker CLI is preferred to the lab's.
    os.environ["PATH"] += "".join(f":{cache}/docker-cli/usr/bin" for cache in (CACHE, SHARED))
    if "quick" in suites:
        _quick(run)
    if "integration" in suites:
        _integration(run, None if "long" in suites else minutes, started)
    if "long" in suites:
        _long(run, folder, minutes, started if suites == SUITES else None, only_due=only_due)
    results = run.results if minutes else counting_flaky(run.results)
    # After a selection, the file stays, so that `make test-full` runs only the other jobs.
    if full and not only_due and is_success(results):
        _save_durations(results)
        file.unlink()
    if any(result.left_out for result in run.results.values()):
        say(f"{file} names the jobs that were left out")
    return _conclude(results)


def _open_run(file: Path, code: str) -> Run:
    """Start a run. With a fingerprint of the code, it continues the run that the file describes."""
    run = Run(
        file,
        usable(LOGS),
        resume=bool(code),
        is_same_code=lambda: not code or fingerprint(ROOT) == code,
        written_within=lambda seconds: written_within(ROOT, seconds) if code else (),
        locks=[_lock()],
    )
    if run.results:
        say(f"resuming: {len(run.results)} jobs have passed on this code; to start over, delete {file}")
    elif code and {*_RESULTS.glob(f"full-{code.partition('-')[0]}-*.json")} - {file}:
        say(f"starting over: {_RESULTS} has results of this commit, but with other changes than `git status` shows")
    return run


def summarize() -> int:
    """Write the sum of the latest run of each suite; return an exit code."""
    results: dict[str, Result] = {}
    for suite in SUITES:
        results |= read_results(_RESULTS / f"{suite}.json") or {suite: Result(failed=[f"{suite} tests did not run"])}
    return _conclude(results)


def _conclude(results: Mapping[str, Result]) -> int:
    print("", *summary(results), sep="\n")
    return 0 if is_success(results) else 1


def _save_durations(results: Mapping[str, Result]) -> None:
    durations = {name: round(result.seconds) for name, result in results.items()}
    if any(result.is_slow for result in results.values()):
        say(f"{_DURATIONS} is not updated, because `make test` would then fail for the slow jobs below")
    else:
        _DURATIONS.write_text(json.dumps(durations, indent=1, sort_keys=True) + "\n", encoding="utf-8")


def _lock() -> int:
    """Keep other runs out of this checkout until this process and its jobs have ended."""
    path = _RESULTS / "lock"
    descriptor = os.open(path, os.O_CREAT | os.O_WRONLY, 0o644)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        next_step = f"wait for them to end; `fuser -v '{path}'` lists their processes"
        raise ToolError("starting tests", seen="tests still run in this checkout", next_step=next_step) from None
    return descriptor


def _require(suites: Sequence[str]) -> None:
    if list(suites) != ["quick"] and os.geteuid() != 0:
        next_step = 'put `sudo -E env "PATH=$PATH"` before the command, or run `make test`, which needs no root'
        raise ToolError("starting tests on virtual servers", seen="not root", next_step=next_step)
    if missing := missing_packages(for_tests="quick" in suites):
        seen = f"not installed: {', '.join(missing)}"
        raise ToolError("starting tests", seen=seen, next_step=install_advice(missing))


def _prepared(run: Run, jobs: Sequence[Job]) -> bool:
    run_jobs(jobs, LOGS)
    for job in jobs:
        if job.code:
            run.record(job.name, Result.of(job.name, job.code, (), job.length))
    return all(job.code == 0 for job in jobs)


def _quick(run: Run) -> None:
    if _prepared(run, preparation(lab=False)):
        run.check(_quick_checks(), lanes=4)


def _quick_checks() -> list[Check]:
    """Return the jobs that mostly wait first and the short ones last, so that no processor is idle at the end."""
    parts = {job: [f"tests/unit/{name}" for name in names] for job, names in _UNIT_JOBS.items()}
    selections = {
        **parts,
        "simulator tests": ["tests/simulator"],
        "unit tests": ["tests/unit", *(f"--ignore={path}" for paths in parts.values() for path in paths)],
        "main engine tests": ["tests/engine"],
    }
    return [
        _unit("BMC tests", "quick", _BMC_WORKERS, _BMC),
        *(_check(job, [*_PYTEST, "--suite=quick", *paths]) for job, paths in selections.items()),
        _check("lint", ["make", "--no-print-directory", "lint"]),
    ]


def _integration(run: Run, minutes: float | None, since: float) -> None:
    """Run the tests with other programs, then the engine and lab tests that end within the time budget."""
    until = since + minutes * 60 if minutes else None
    say(
        "Missing Debian packages are installed and stay: the lab's, Chromium, dnsmasq-base, nftables, "
        "restic, rsync and openssh-server."
    )
    if _prepared(run, preparation(for_tests=True)):
        # The flags of other builds, so that the standard library is compiled once.
        flags = {"CGO_ENABLED": "0", "GOFLAGS": f"-trimpath '{COMPILER_FLAGS}'"}
        variables = go_variables(ROOT / "lab/stackengine") | flags
        go = Check("Go tests", ["go", "-C", "lab/stackengine", "test", "./..."], 20, environment=variables)
        # More workers than CPUs, because many of these tests wait for timeouts.
        programs = _unit("tests with other programs", "integration", 4, *_UNIT)
        run.check([programs, _unit("BMC tests with other programs", "integration", 2, _BMC), go], lanes=2)
        groups = _groups(run, "integration", "tests/engine", "tests/lab")
        checks = [_of_group(group) for group in in_order(groups, changed_files(ROOT), commit_day(ROOT))]
        # Longest first, the lanes end together. With a time budget, the same short jobs would then never run.
        checks.sort(key=lambda check: not check.lengthy if until else -check.seconds)
        run.check(checks, lanes=2, until=until, fills=True)


def _long(run: Run, folder: str | None, minutes: float | None, since: float | None, *, only_due: bool = False) -> None:
    if not _prepared(run, preparation(lab=False)):
        return
    groups = _long_groups(run, folder, has_budget=bool(minutes), only_due=only_due)
    if minutes and minutes < _LAB_MINUTES and not folder:
        _long_without_servers(run, groups, until=(since or time.monotonic()) + minutes * 60)
        return
    say("Missing Debian packages are installed and stay: those of `make test-integration`, QEMU and its firmware.")
    groups, builds = _with_builds(run, groups, has_budget=bool(minutes))
    jobs = preparation(for_tests=True, emulated=True)
    if not (minutes or folder):
        # A test would otherwise spend the minutes of its job on these builds.
        jobs += [tool(name, name, seconds=300) for name in ("gitea", "gitea-runner", "docker-plugin", "newest-pulumi")]
    if _prepared(run, [*jobs, *builds]):
        checks = [_of_group(group) for group in groups]
        until = (since or time.monotonic()) + minutes * 60 if minutes else None
        if not until:
            light = [group for group in groups if not group.marks & {"emulated", "alone"}]
            run.check([_of_group(group) for group in light], lanes=2, fills=True)
            # No lane stays empty beside a long job, and no job waits behind one that runs alone.
            checks.sort(key=lambda check: (check.alone, -check.seconds))
        run.check(checks, lanes=2, until=until)
        run.retry(checks, until=until and until + _RETRY)


def _long_groups(run: Run, folder: str | None, *, has_budget: bool, only_due: bool) -> list[Group]:
    """Choose the long jobs, and let the run record which of them pass."""
    groups = in_order(_groups(run, "long", "tests"), changed_files(ROOT), commit_day(ROOT))
    # With a time budget, ordinary hosts may stand in for modern ones, so a pass proves less.
    if not has_budget:
        passed = PassedJobs(ROOT, groups)
        run.on_result = passed.record
        if only_due:
            groups = _due(groups, passed)
    return _about(folder, groups) if folder else groups


def _due(groups: Sequence[Group], passed: PassedJobs) -> list[Group]:
    due = [group for group in groups if passed.is_due(group)]
    hours = sum(_of_group(group).seconds for group in due) / 3600
    say(f"{len(due)} of {len(groups)} long jobs run, and add up to {hours:.1f} hours. The others have not changed.")
    return due


def _with_builds(run: Run, groups: list[Group], *, has_budget: bool) -> tuple[list[Group], list[Job]]:
    """Return the groups that can run, and the builds of their hosts. A run with a time budget starts no long build."""
    builds = []
    if has_budget and not all(is_cached(f"{name}-*/*") for name in _MODERN):
        groups = _without_modern_hosts(run, groups)
    else:
        os.environ.pop("METALSWARM_TEST_MODERN", None)
        builds += [tool(name, name, seconds=300) for name in _MODERN]
    if has_budget and not is_cached(f"{KERNEL_FOLDER}/linux"):
        groups = _without_built_kernel(run, groups)
    elif any("built_kernel" in group.marks for group in groups):
        builds.append(tool("kernel", "kernel", seconds=900))
    return groups, builds


def _long_without_servers(run: Run, groups: Sequence[Group], *, until: float) -> None:
    """Run the groups that need only Pulumi, and record the others as left out."""
    say(f"With less than {_LAB_MINUTES} minutes, only long tests of the engine run.")
    for group in groups:
        if not group.needs_only_pulumi:
            run.record(group.name, Result(left_out=group.size))
    checks = [_of_group(group) for group in groups if group.needs_only_pulumi]
    # Short jobs come first, because a run in which no test ends has failed.
    checks.sort(key=lambda check: check.seconds > _SHORT_SECONDS)
    run.check(checks, lanes=2, until=until)
    run.retry(checks, until=until + _RETRY)


def _without_modern_hosts(run: Run, groups: Sequence[Group]) -> list[Group]:
    """Return the groups that can run on ordinary hosts, and record the others as left out."""
    builds = " and ".join(f"`python3 -m tools {name}`" for name in _MODERN)
    say(f"All hosts have Debian's own programs. For mixed clusters, first run {builds}, which take 10 minutes.")
    os.environ["METALSWARM_TEST_MODERN"] = "no"
    for group in groups:
        if "modern_hosts" in group.marks:
            run.record(group.name, Result(left_out=group.size))
    return [group for group in groups if "modern_hosts" not in group.marks]


def _without_built_kernel(run: Run, groups: Sequence[Group]) -> list[Group]:
    """Return the groups that need no build of a kernel, and record the others as left out."""
    for group in groups:
        if "built_kernel" in group.marks:
            say(f"{group.name} is left out. It needs `.venv/bin/python -m tools kernel`, which takes 25 CPU minutes.")
            run.record(group.name, Result(left_out=group.size))
    return [group for group in groups if "built_kernel" not in group.marks]


def _groups(run: Run, suite: str, *paths: str) -> list[Group]:
    listing = _RESULTS / f"listing-{suite}.json"
    collect = [*_PYTEST, "-q", "--collect-only", f"--suite={suite}", f"--listing={listing}", *paths]
    # With CI, a module that skips itself on import is an error. It would otherwise be missing from the list.
    environment = {"CI": "true", "PYTEST_ADDOPTS": ""}
    found = _prepared(run, [Job(f"list of {suite} tests", collect, seconds=15, environment=environment)])
    if not run.is_same_code():
        raise ToolError(f"listing the {suite} tests", seen="the code has changed", next_step="undo it, and run again")
    return groups_of(json.loads(listing.read_text(encoding="utf-8"))) if found else []


def _about(folder: str, groups: Sequence[Group]) -> list[Group]:
    found = [group for group in groups if group.is_about([os.path.relpath(ROOT / folder, ROOT)])]
    if not found:
        covers = " ".join(sorted({path for group in groups for path in group.covers}))
        raise ToolError(f"FOLDER={folder}", seen="no long test covers it", next_step=f"choose one of {covers}")
    return found


def _unit(name: str, suite: str, workers: int, *paths: str) -> Check:
    return _check(name, [*_PYTEST, f"--suite={suite}", "--dist=worksteal", f"-n{workers}", *paths])


def _of_group(group: Group) -> Check:
    command = [*_PYTEST, f"--suite={group.suite}", f"--job={group.job}", group.path]
    check = _check(group.name, command, group.size)
    return replace(check, alone="alone" in group.marks, lengthy="lengthy" in group.marks)


def _check(name: str, command: Sequence[str], size: int = 1) -> Check:
    return Check(name, command, _durations().get(name, _UNKNOWN), size)


@functools.cache
def _durations() -> dict[str, float]:
    return dict(json.loads(_DURATIONS.read_text(encoding="utf-8")))
