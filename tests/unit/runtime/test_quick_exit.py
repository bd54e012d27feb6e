"""The end of a program without garbage collections."""

import subprocess
import sys

import pytest

RUNNER = """
import atexit, gc, runpy
import metalswarm
from metalswarm.runtime.program import exiting

exiting.owns_process = lambda: True
metalswarm.run = exiting.exit_quickly
before = gc.get_freeze_count()
atexit.register(lambda: print("frozen" if gc.get_freeze_count() > before else "collected"))
runpy.run_path(".", run_name="__main__")
"""
OWN = "import tempfile\nkey = tempfile.NamedTemporaryFile(dir='.')\ndef cycle(): ..."


@pytest.mark.parametrize(("more", "end"), [("", "frozen"), (OWN, "collected")])
def test_only_the_default_program_skips_them(tmp_path, more, end):
    (tmp_path / "__main__.py").write_text(f"import metalswarm\nmetalswarm.run()\n{more}")
    assert subprocess.check_output([sys.executable, "-Bc", RUNNER], cwd=tmp_path, text=True).strip() == end
    assert [path.name for path in tmp_path.iterdir()] == ["__main__.py"]
