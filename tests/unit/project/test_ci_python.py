"""The script of the workflows finds a Python that is new enough."""

import shutil
import subprocess
import sys

import pytest

from metalswarm.project.ci_files import ci_files


def write_program(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def run_script(project):
    """Run it on a runner whose `python3` is too old."""
    (project / "requirements.txt").touch()
    write_program(project / "bin/python3", "exit 1")
    for name in ("dirname", "mkdir"):
        (project / "bin" / name).symlink_to(shutil.which(name))
    script = project / "tools/ci.sh"
    write_program(script, ci_files(project)[script])
    variables = {"PATH": f"{project}/bin", "RUNNER_TOOL_CACHE": f"{project}/tools", "METALSWARM_CACHE": str(project)}
    return subprocess.run([script, "preview"], env=variables, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("path", ["bin/python3.15", "tools/Python/3.15.2/x64/bin/python3"])
def test_a_newer_python_beside_the_default_makes_the_environment(tmp_path, path):
    write_program(tmp_path / path, f'[ "$2" = venv ] && echo "$0 makes it" && exit 7\nexec "{sys.executable}" "$@"')
    ended = run_script(tmp_path)
    assert (ended.returncode, ended.stdout) == (7, f"{tmp_path / path} makes it\n"), ended.stderr


def test_a_runner_without_it_is_told_what_to_install(tmp_path):
    ended = run_script(tmp_path)
    assert ended.returncode == 1
    assert ended.stderr.startswith("this runner has no Python 3.15 or newer\n  next: install it")
