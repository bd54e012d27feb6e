"""Modules that are copied to hosts are checked and formatted for the older Python there."""

import ast
import subprocess
import sys

import pytest

from metalswarm.features.https.files import PYTHON as HTTPS
from metalswarm.features.notify.plan import PROGRAM as NOTIFY
from metalswarm.features.schedules.plan import PROGRAM as SCHEDULES
from metalswarm.host.python_program import PythonProgram
from metalswarm.netboot.boot_host import BOOT_PROGRAM
from tests.host_python import HOST_PYTHON
from tools.cache import ROOT

ON_MEMBERS = (HTTPS, NOTIFY.python, SCHEDULES.python)
SENT_AS_TEXT = ("metalswarm.ssh.udp_relay", "metalswarm.features.notify.webhook")


def modules_of(*programs):
    sources = (source for program in programs for source in program.sources.items())
    return {name: text for name, text in sources if name.endswith(".py") and name != "__main__.py" and text}


def modules_on_hosts():
    return set(modules_of(*ON_MEMBERS, BOOT_PROGRAM, *map(PythonProgram, SENT_AS_TEXT)))


def test_ruff_refuses_newer_syntax_in_every_module_that_runs_on_a_host():
    def accepts_newer_syntax(name):
        command = [sys.executable, "-m", "ruff", "check", "--select=E9", f"--stdin-filename={name}", "-"]
        return not subprocess.run(command, cwd=ROOT, input=b"type Port = int\n", capture_output=True).returncode

    assert accepts_newer_syntax("metalswarm/wait.py")
    assert [name for name in sorted(modules_on_hosts()) if accepts_newer_syntax(name)] == []


def test_the_programs_on_members_have_the_syntax_of_the_oldest_python_there():
    for path, text in modules_of(*ON_MEMBERS).items():
        ast.parse(text, path, feature_version=(3, 9))


@pytest.mark.parametrize("program", [*ON_MEMBERS, BOOT_PROGRAM], ids=lambda program: program.module)
def test_an_archive_needs_only_the_standard_library(tmp_path, program):
    (archive := tmp_path / "program.zip").write_bytes(program.archive)
    code = f"import sys; sys.path.insert(0, sys.argv[1]); from {program.module} import main"
    subprocess.run([HOST_PYTHON, "-IS", "-c", code, archive], check=True)


@pytest.mark.parametrize("module", SENT_AS_TEXT)
def test_a_module_that_is_sent_as_text_imports_no_other(module):
    assert len(modules_of(PythonProgram(module))) == 1
