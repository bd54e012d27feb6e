"""The Python environment of a checkout."""

import os
import subprocess
import sys
from pathlib import Path

from tools.environment import _create


def test_commands_of_the_lab_work_from_every_folder(tmp_path: Path) -> None:
    command = [Path(sys.prefix, "bin", "metalswarm"), "lab", "--help"]
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_an_environment_of_another_python_gets_this_one(tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/python3").symlink_to("/bin/false")
    (tmp_path / "bin/python").symlink_to("python3")
    _create(tmp_path)
    for name in ("python", "python3"):
        command = [tmp_path / "bin" / name, "-c", "import ssl, sys; print(sys.prefix, sys.version)"]
        assert subprocess.check_output(command, text=True) == f"{tmp_path} {sys.version}\n"
