"""What `make demo` says on a machine where it cannot run."""

import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from tools.cache import ROOT, ToolError
from tools.machine import IN_A_CONTAINER, Machine, observe, refuse
from tools.testing import commands

DEBIAN = Machine(
    system="Debian GNU/Linux 13 (trixie)",
    debian=True,
    root=True,
    python=(3, 15),
    refused="",
    disk=40,
    memory=7.8,
    missing=(),
    built=False,
)
MAC = replace(DEBIAN, system="macOS 15.1", debian=False, root=False, python=(3, 9))


def said(machine: Machine) -> str:
    return str(refuse(machine) or "")


def test_a_machine_that_lacks_nothing_runs_the_demo() -> None:
    assert refuse(DEBIAN) is None
    assert refuse(replace(DEBIAN, disk=4, built=True)) is None, "a later run builds nothing"


@pytest.mark.parametrize(
    ("machine", "seen"),
    [
        (MAC, "macOS 15.1"),
        (replace(DEBIAN, system="Fedora Linux 43", debian=False), "Fedora Linux 43"),
        (replace(DEBIAN, refused="control groups are read-only"), "control groups are read-only"),
        (replace(DEBIAN, memory=1.9), "1.9 GB of memory"),
        (replace(DEBIAN, system="Ubuntu 22.04.5 LTS", python=(3, 10)), "Python 3.10"),
        (replace(DEBIAN, python=(3, 14)), "Python 3.14, needed is 3.15"),
    ],
)
def test_where_it_can_never_run_it_shows_the_command_for_a_container(machine: Machine, seen: str) -> None:
    assert seen in said(machine)
    assert IN_A_CONTAINER in said(machine)


@pytest.mark.parametrize(
    ("machine", "cure"),
    [
        (replace(DEBIAN, root=False), "sudo -E"),
        (replace(DEBIAN, disk=7), "free some disk space"),
        (replace(DEBIAN, missing=("ca-certificates", "git")), "apt-get install --yes ca-certificates git`"),
    ],
)
def test_what_can_be_cured_here_needs_no_other_machine(machine: Machine, cure: str) -> None:
    assert cure in said(machine)
    assert IN_A_CONTAINER not in said(machine)


def test_everything_that_is_missing_is_said_at_once() -> None:
    for part in ("Python 3.9", "not root", "not installed: git"):
        assert part in said(replace(MAC, missing=("git",)))


def test_tests_stop_at_once_on_a_debian_without_git_and_ssh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "apt-get").touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ToolError, match=r"apt-get install --yes .*git openssh-client`"):
        commands._require(["quick"])


def test_the_demo_can_give_advice_without_the_modules_of_python_3_11() -> None:
    code = "import sys; sys.modules['tomllib'] = None; import tools.__main__"
    subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True)


def test_this_machine_can_be_looked_at_by_any_user() -> None:
    assert observe().memory > 0
