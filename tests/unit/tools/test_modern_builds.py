"""Which runs of the long tests build the programs of modern hosts, and the kernel."""

import os

import pytest

from tools.testing import commands
from tools.testing.plan import Group
from tools.testing.results import is_success
from tools.testing.run import Run

GROUPS = [
    Group("long", "lab/modern_host", "tests/lab/test_modern_host.py", marks=frozenset({"modern_hosts"})),
    Group("long", "lab/releases", "tests/lab/test_releases.py"),
    Group("long", "lab/routed own_kernel", "tests/lab/test_routed.py", marks=frozenset({"built_kernel"})),
]


@pytest.mark.parametrize(("minutes", "cached", "modern"), [(15, False, False), (15, True, True), (None, False, True)])
def test_a_time_budget_is_not_spent_on_builds(tmp_path, monkeypatch, minutes, cached, modern):
    prepared = []
    passes = 'echo \'["test", "passed", ""]\' >"${1#*=}"; echo "${METALSWARM_TEST_MODERN-yes}" >"$0"'
    monkeypatch.setattr(os, "environ", dict(os.environ))
    monkeypatch.setattr(commands, "_PYTEST", ("sh", "-c", f"shift $(($# - 1)); {passes}", f"{tmp_path}/kind", "pytest"))
    monkeypatch.setattr(commands, "is_cached", lambda pattern: cached)
    monkeypatch.setattr(commands, "_groups", lambda *_: GROUPS)
    monkeypatch.setattr(commands, "_prepared", lambda run, jobs: prepared.extend(job.name for job in jobs) or True)
    run = Run(tmp_path / "results.json", tmp_path)

    commands._long(run, None, minutes, None)

    assert is_success(run.results)
    assert ("dockerd" in prepared, "uutils" in prepared, "kernel" in prepared) == (modern, modern, modern)
    assert run.results["lab/routed own_kernel (long)"].left_out == (not modern)
    assert run.results["lab/modern_host (long)"].left_out == (not modern)
    assert (tmp_path / "kind").read_text() == ("yes\n" if modern else "no\n")


def test_a_short_time_budget_prepares_no_servers(tmp_path, monkeypatch):
    prepared, engine = [], Group("long", "engine/setup", "tests/engine/test_setup.py")
    passes = 'shift $(($# - 1)); echo \'["test", "passed", ""]\' >"${1#*=}"'
    monkeypatch.setattr(commands, "_PYTEST", ("sh", "-c", passes, "sh", "pytest"))
    monkeypatch.setattr(commands, "_groups", lambda *_: [*GROUPS, engine])
    monkeypatch.setattr(commands, "_prepared", lambda run, jobs: prepared.extend(job.name for job in jobs) or True)
    run = Run(tmp_path / "results.json", tmp_path)

    commands._long(run, None, 1, None)

    assert "virtual servers" not in prepared
    assert [name for name, result in run.results.items() if result.passed] == [engine.name]
    assert [result.left_out for result in run.results.values()] == [1, 1, 1, 0]
