"""Fixtures for tests on virtual servers, and logs of the lab when a test fails."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.api import Lab
from tests.lab.advice import FOLLOWED
from tests.lab.labs import STANDING, keep_logs, kept_logs, small_lab
from tests.lab.running_up import RunningUp
from tests.lab.stack import LabStack


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Iterator[None]:
    """Name the folder with the lab's logs in the report of a failure."""
    report = yield
    if report.failed:
        keep_logs()
        if kept_logs().exists():
            report.sections.append(("logs of the lab's hosts and BMCs", str(kept_logs())))
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for line in FOLLOWED:
        terminalreporter.write_line(f"advice followed: {line}")
    for lab in STANDING:
        terminalreporter.write_line(f"kept: lab {lab.name}; take it down with `metalswarm lab --name {lab.name} down`")


@pytest.fixture(scope="session", autouse=True)
def workstation_with_compose(compose_bin: Path) -> None:
    """Any Compose file may need that program, and `init --setup` would download it."""


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """Start six hosts, all off; remove them at the end of the session."""
    with small_lab(hosts=6) as lab:
        yield lab


@pytest.fixture(scope="module")
def small_stack(pulumi_bin: Path) -> Iterator[LabStack]:
    """Give a stack on three hosts that are off. Its cluster has the manager n1; the module adds the pools."""
    with small_lab() as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        cluster = stack.fleet["clusters"]["blue"]
        cluster["managers"] = cluster["manager"]["nodes"] = ["n1"]
        yield stack


@pytest.fixture
def running(stack: LabStack) -> Iterator[list[RunningUp]]:
    """Collect the `up` commands that a test does not wait for, and end them after the test."""
    started: list[RunningUp] = []
    yield started
    for each in started:
        each.end()
