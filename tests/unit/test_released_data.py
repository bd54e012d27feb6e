"""Data directories that releases wrote in `pulumi up` and `metalswarm backup`."""

import base64
import io
import json
import shutil
import tarfile
from dataclasses import asdict
from pathlib import Path

import pytest

from metalswarm.commands.cluster_backup.backup import check_snapshot, unseal
from metalswarm.machine.records import HostRecords
from metalswarm.settings.data_folder import DataFolder
from metalswarm.update_log import read_logs

RELEASED = Path(__file__).parents[1] / "released"
OWNERS = {"70effa7": "team/prod", "0.3": "metalswarm/dev", "0.4": "metalswarm/dev", "0.5": "metalswarm/dev"}

pytestmark = pytest.mark.parametrize("release", OWNERS)


@pytest.fixture
def data(tmp_path, release):
    data = DataFolder.of(tmp_path, OWNERS[release])
    shutil.copytree(RELEASED / release / "data", data.path)
    return data


def test_host_records_and_update_logs_are_read_whole(data):
    stored = json.loads((data.records / "n1.json").read_text())
    assert json.loads(json.dumps(asdict(HostRecords(data.records).read("n1")))).items() >= stored.items()
    (log,), (file,) = read_logs(data.updates), data.updates.iterdir()
    assert len([operation for operation in log if operation.ended]) == file.read_text().count('"begins"') > 5


def test_backups_open(data, release):
    seed = base64.b64decode((RELEASED / release / "seed").read_text())
    (consul, snapshot), (swarm, raft) = (unseal(seed, file.read_bytes()) for file in sorted(data.backups.iterdir()))
    assert (consul.kind, swarm.kind, swarm.cluster) == ("consul", "swarm", "blue")
    check_snapshot(snapshot, host="n1")
    with tarfile.open(fileobj=io.BytesIO(raft)) as archive:
        assert "swarm/docker-state.json" in archive.getnames()
