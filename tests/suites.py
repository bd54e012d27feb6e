"""Plugin that puts each test into one suite, and writes the files that the test runner reads."""

import json
import os
from pathlib import Path

import pytest

_NEEDS_MORE = {"root", "integration", "engine", "skipif"}
_PROGRAMS = {"pulumi_bin", "sshd", "own", "ipmi_sim", "compose_bin"}
"""Fixtures that start a program which is slow, or which not every machine has."""
_JOB_MARKS = {
    "story": "make test-changed runs its job even if its sources have not changed",
    "lengthy": "its job cannot be split, and may take over ten minutes",
    "alone": "its job needs all processors",
    "emulated": "boots emulated servers or a kernel, which leave no processor time for a third job",
    "built_kernel": "needs the kernel that `python -m tools kernel` builds",
    "modern_hosts": "cannot run on ordinary hosts instead of modern ones",
}
"""Marks by which the runner plans. A job has the marks of all its tests."""


def suite_of(item: pytest.Item) -> str:
    marks = {mark.name for mark in item.iter_markers()}
    in_lab = item.nodeid.startswith("tests/lab/")
    if "full" in marks or (in_lab and "smoke" not in marks):
        return "long"
    if "quick" in marks and not in_lab:
        return "quick"
    in_engine = item.nodeid.startswith("tests/engine/")
    return "integration" if in_lab or in_engine or marks & _NEEDS_MORE or _PROGRAMS & {*item.fixturenames} else "quick"


def job_of(item: pytest.Item) -> str:
    """Name the job of a test: its module, and the part that the mark `job` names."""
    module = item.nodeid.partition("::")[0].removeprefix("tests/").removesuffix(".py").replace("/test_", "/")
    mark = item.get_closest_marker("job")
    return f"{module} {mark.args[0] if mark.args else item.name.removeprefix('test_')}" if mark else module


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--suite", choices=["quick", "integration", "long"], help="run only the tests of this suite")
    parser.addoption("--job", help="run only the tests of this job")
    parser.addoption("--listing", type=Path, help="write the job of each test, with its marks, to this file")
    parser.addoption("--results", type=Path, help="append the outcome of each test to this file")


def pytest_configure(config: pytest.Config) -> None:
    for name, meaning in _JOB_MARKS.items():
        config.addinivalue_line("markers", f"{name}: {meaning}")
    if config.option.results and not hasattr(config, "workerinput"):
        config.pluginmanager.register(_Results(config.option.results))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    suite, job = config.option.suite, config.option.job
    items[:] = [item for item in items if suite in (None, suite_of(item)) and job in (None, job_of(item))]
    if config.option.listing:
        config.option.listing.write_text(json.dumps([*map(_listed, items)]))


def _listed(item: pytest.Item) -> tuple:
    marks = [mark.name for mark in item.iter_markers() if mark.name in _JOB_MARKS]
    return suite_of(item), job_of(item), item.nodeid.partition("::")[0], getattr(item.module, "COVERS", ()), marks


def _reason(report) -> str:
    return "expected to fail" if hasattr(report, "wasxfail") else report.longrepr[2].removeprefix("Skipped: ")


def _fail_if_skipped_in_ci(report):
    if report.skipped and os.environ.get("CI") == "true":
        report.outcome, report.longrepr = "failed", f"{_reason(report)}. CI must run every test."
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    return _fail_if_skipped_in_ci((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report():
    return _fail_if_skipped_in_ci((yield))


class _Results:
    def __init__(self, path: Path) -> None:
        self._path = path

    def pytest_sessionstart(self, session) -> None:
        self._uncounted = session

    def pytest_runtest_logstart(self) -> None:
        # The runner compares this number with the results, because a test can end pytest with exit code 0.
        if self._uncounted:
            self._path.with_suffix(".size").write_text(str(self._uncounted.testscollected))
            self._uncounted = None

    def pytest_runtest_logreport(self, report) -> None:
        if report.when == "call" or not report.passed:
            reason = _reason(report) if report.skipped else ""
            with self._path.open("a") as file:
                print(json.dumps([report.nodeid, report.outcome, reason]), file=file)

    pytest_collectreport = pytest_runtest_logreport
