"""A project and its data directory as release 0.2 wrote them.

They come from `metalswarm init`, `pulumi up` and `metalswarm backup` on one virtual server. The journal is from a later
update that was killed. The state was exported without source positions.
"""

import base64
import io
import json
import shutil
import tarfile
from dataclasses import asdict

import pytest

from metalswarm.backup.backup import check_snapshot, unseal
from metalswarm.machine.records import HostRecords
from metalswarm.machine.unsaved import read_unsaved
from metalswarm.settings.data_folder import DataFolder
from metalswarm.update_log import read_logs
from tests.engine.project import CHECKOUT, Project
from tests.engine.test_released import secrets_of

pytestmark = [pytest.mark.engine, pytest.mark.quick]

RELEASE = CHECKOUT / "tests/released/70effa7"


@pytest.fixture
def data(tmp_path):
    shutil.copytree(RELEASE / "project", tmp_path / "team")
    data = DataFolder.of(tmp_path / "team", "team/prod")
    shutil.copytree(RELEASE / "data", data.path)
    return data


def test_the_project_shows_no_change_but_that_of_a_killed_update(data, pulumi_bin):
    team = Project(data.path.parent, pulumi_bin, "team", secrets_of(RELEASE), "prod")
    (team.folder / ".venv").symlink_to(team.virtualenv)
    team.state.mkdir()
    team.run("stack", "init", "prod").expect()
    team.run("stack", "import", "--file", str(RELEASE / "prod.json")).expect()
    shown = team.preview().expect()
    assert set(shown.changes) == {"same"}, shown.output

    data.journal.parent.mkdir(exist_ok=True)
    shutil.copy(RELEASE / "unsaved-team.prod.jsonl", data.journal)
    assert [(one.host, one.kind, one.ended) for one in read_unsaved(data).values()] == [("n1", "DockerEngine", False)]
    steps = team.preview().expect().steps()
    assert [operation for operation, urn in steps if urn.endswith("DockerEngine::n1")] == ["update"]


def test_host_records_and_update_logs_are_read_whole(data):
    stored = json.loads((data.records / "n1.json").read_text())
    assert json.loads(json.dumps(asdict(HostRecords(data.records).read("n1")))).items() >= stored.items()
    (log,), (file,) = read_logs(data.updates), data.updates.iterdir()
    assert len([operation for operation in log if operation.ended]) == file.read_text().count('"begins"') > 5


def test_backups_open(data):
    seed = base64.b64decode((RELEASE / "seed").read_text())
    (consul, snapshot), (swarm, raft) = (unseal(seed, file.read_bytes()) for file in sorted(data.backups.iterdir()))
    assert (consul.kind, swarm.kind, swarm.cluster) == ("consul", "swarm", "blue")
    check_snapshot(snapshot, host="n1")
    with tarfile.open(fileobj=io.BytesIO(raft)) as archive:
        assert "swarm/docker-state.json" in archive.getnames()


def test_a_program_with_swarms_in_python_runs(project):
    project.create((RELEASE / "in-code.py.txt").read_text())
    consul = {"version": "1.22.7", "url": "https://mirror.example.net/consul", "sha256": "0" * 64}
    project.config({"metalswarm:fleet": json.dumps({"consul": consul})})
    shown = project.preview().expect().output
    for line in ("web: 1. n1 joins as manager", "web: n2 joins as worker", "data: 1. n3 joins as manager"):
        assert line in shown
