"""A project and its data directory as release 0.2 wrote them.

They come from `metalswarm init`, `pulumi up` and `metalswarm backup` on one virtual server. The journal is from a later
update that was killed. The state was exported without source positions.
"""

import json
import shutil

import pytest

from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.journal import read_journal
from tests.engine.project import CHECKOUT, Project
from tests.engine.test_released import assert_upgrade, secrets_of

pytestmark = pytest.mark.engine

RELEASE = CHECKOUT / "tests/released/70effa7"


@pytest.fixture
def data(tmp_path):
    shutil.copytree(RELEASE / "project", tmp_path / "team")
    data = DataFolder.of(tmp_path / "team", "team/prod")
    shutil.copytree(RELEASE / "data", data.path)
    return data


def test_the_project_announces_the_upgrade_and_a_killed_update(data, pulumi_bin):
    team = Project(data.path.parent, pulumi_bin, "team", secrets_of(RELEASE), "prod")
    (team.folder / ".venv").symlink_to(team.virtualenv)
    team.state.mkdir()
    team.run("stack", "init", "prod").expect()
    team.run("stack", "import", "--file", str(RELEASE / "prod.json")).expect()
    assert_upgrade(team.preview().expect(), "70effa7-init")

    data.journal.parent.mkdir(exist_ok=True)
    shutil.copy(RELEASE / "unsaved-team.prod.jsonl", data.journal)
    assert [(one.host, one.kind, one.ended) for one in read_journal(data).values()] == [("n1", "DockerEngine", False)]
    shown = team.preview().expect()
    assert "killed" in shown.output
    steps = shown.steps()
    assert [operation for operation, urn in steps if urn.endswith("DockerEngine::n1")] == ["update"]


def test_a_program_with_swarms_in_python_runs(project):
    project.create((RELEASE / "in-code.py.txt").read_text())
    consul = {"version": "1.22.7", "url": "https://mirror.example.net/consul", "sha256": "0" * 64}
    project.config({"metalswarm:fleet": json.dumps({"consul": consul})})
    shown = project.preview().expect().output
    for line in ("web: n1 joins as manager", "web: n2 joins as worker", "data: n3 joins as manager"):
        assert line in shown
