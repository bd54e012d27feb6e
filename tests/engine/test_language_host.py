"""The language host on the real engine: what a program prints, raises and sees."""

import pytest

from tests.engine.project import Project
from tests.waiting import gone, wait_for

pytestmark = pytest.mark.engine


def test_a_program_runs_in_its_own_folder_with_configuration_and_its_printed_lines_are_shown(project: Project) -> None:
    project.create(
        "import pulumi\nfrom pathlib import Path\nimport beside\n"
        "print('six hosts')\n"
        "pulumi.export('cwd', str(Path.cwd()))\npulumi.export('size', pulumi.Config().require_int('size'))\n",
        modules={"beside.py": ""},
    )
    project.config({"size": "3"})
    assert "six hosts" in project.up().expect().output
    (stack,) = [resource for name, resource in project.resources().items() if name == "probe-dev"]
    assert stack["outputs"] == {"cwd": str(project.folder), "size": 3}


def test_refusal_of_a_program_is_shown_without_a_traceback(project: Project) -> None:
    project.create("import pulumi\nraise pulumi.RunError('configuration refused:\\n  hosts: empty')\n")
    outcome = project.preview().expect(ok=False)
    assert "configuration refused:\n      hosts: empty" in outcome.output
    assert "Traceback" not in outcome.output


def test_unplanned_error_of_a_program_fails_the_preview(project: Project) -> None:
    project.create("1 / 0\n")
    assert "ZeroDivisionError" in project.preview().expect(ok=False).output


def test_a_program_that_hangs_does_not_outlive_a_killed_engine(project: Project) -> None:
    project.create(
        "import os, pathlib, threading\n"
        "pathlib.Path('pid').write_text(str(os.getpid()))\n"
        "pathlib.Path('hangs').touch()\n"
        "threading.Event().wait(300)\n"
    )
    with project.start("preview", "--stack", "dev") as engine:
        try:
            wait_for("the program hangs", (project.folder / "hangs").exists)
            engine.kill()
            wait_for("the program is gone", lambda: gone(project.folder / "pid"))
        finally:
            project.end_processes()
