"""The archive of a program has the modules that it imports, and no others."""

import subprocess
from pathlib import Path

import pytest

from metalswarm.host import python_program
from metalswarm.host.python_program import PythonProgram, zip_texts
from tests.host_python import HOST_PYTHON

TOOL = """
import sys
from typing import TYPE_CHECKING

import metalswarm.plain
from metalswarm.shapes import Circle, square
from .sibling import NAME

if TYPE_CHECKING:
    from metalswarm.unused import Hint

def main():
    from metalswarm.deep.late import WORD
    print(NAME, WORD, Circle, square.SIDES, *sys.argv)
"""
PACKAGE = {
    "__init__.py": "import pulumi",
    "plain.py": "",
    "unused.py": "import pulumi",
    "shapes/__init__.py": "Circle = 'round'",
    "shapes/circle.py": "import pulumi",
    "shapes/square.py": "SIDES = 4",
    "deep/__init__.py": "import pulumi",
    "deep/late.py": "from ..tool import sibling\nWORD = 'late'",
    "tool/__init__.py": "",
    "tool/sibling.py": "NAME = 'sibling'",
    "tool/start.py": TOOL,
    "tool/step.sh": "true",
}


@pytest.fixture
def program(tmp_path, monkeypatch):
    for name, text in PACKAGE.items():
        (tmp_path / "metalswarm" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "metalswarm" / name).write_text(text)
    monkeypatch.setattr(python_program, "_ROOT", tmp_path)
    monkeypatch.setattr(python_program, "_imported_by", python_program._imported_by.__wrapped__)
    return PythonProgram("metalswarm.tool.start", ("tool/*.sh",))


def test_every_form_of_import_is_followed_except_one_for_type_checkers(program):
    packed = {name.removeprefix("metalswarm/") for name in program.sources}
    assert packed == PACKAGE.keys() - {"unused.py", "shapes/circle.py"} | {"__main__.py"}


def test_an_installed_program_learns_its_directory_and_keeps_its_bytecode(program, tmp_path):
    home = tmp_path / "installed"
    for path, text in program.files_in(str(home)).items():
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(text)
    output = subprocess.check_output([HOST_PYTHON, "-IS", home, "go"], text=True)
    assert output == f"sibling late round 4 {home} go\n"
    assert list(home.glob("metalswarm/tool/__pycache__/start.*.pyc"))


def test_the_same_texts_give_the_same_bytes_in_any_order():
    assert zip_texts({"a.py": "1", "b.py": "2"}) == zip_texts({"b.py": "2", "a.py": "1"})
