"""Jobs that install what a new machine lacks: builds run while downloads run."""

from __future__ import annotations

import sys

from tools.cache import ROOT
from tools.jobs import Job

__all__ = ["LOGS", "PYTHON", "preparation", "tool"]

LOGS = ROOT / ".metalswarm" / "logs"
PYTHON = str(ROOT / ".venv" / "bin" / "python")


def tool(title: str, name: str, *, seconds: float) -> Job:
    """Describe the job that builds a program."""
    return Job(title, [sys.executable, "-m", "tools", name], seconds=seconds, builds=True)


def preparation(
    *, lab: bool = True, for_tests: bool = False, for_demo: bool = False, emulated: bool = False
) -> list[Job]:
    """Describe the jobs before a demo or a test run.

    :param lab: with what virtual servers need.
    :param for_tests: with the SSH server and the browser that unit tests start.
    :param for_demo: with Docker Compose. Tests get their own, of the oldest supported version.
    :param emulated: with emulated servers, which long tests install over the network.
    """
    python = Job("Python environment", [sys.executable, "-m", "tools", "venv"], seconds=15)
    jobs = [python, tool("Pulumi", "lab-pulumi", seconds=200)]
    before = [python]
    if for_tests:
        before = [Job("test programs", ["sh", str(ROOT / "tools/testing/install.sh")], after=before, seconds=40)]
        jobs += before
    if for_demo:
        jobs.append(Job("Docker Compose", [sys.executable, "-m", "tools", "compose"], after=[python], seconds=15))
    if lab:
        install = [PYTHON, "-m", "metalswarm.cli.main", "lab", *(["--uefi", "1"] if emulated else []), "install"]
        jobs += [tool("Consul", "consul", seconds=100), Job("virtual servers", install, after=before, seconds=200)]
    return jobs
