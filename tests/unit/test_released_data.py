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
from metalswarm.settings.codec import decode
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.host_records import HostRecords
from metalswarm.stored.update_logs import read_logs
from metalswarm.stored.versions import VERSION_KEY
from metalswarm.stored.volume_records import Known

RELEASED = Path(__file__).parents[1] / "released"
NUMBERED = sorted(path.name for path in RELEASED.glob("*.*"))
COMMITS = {"0.6": "3b4c0555"}
OWNERS = {"70effa7": "team/prod", **dict.fromkeys(NUMBERED, "metalswarm/dev")}
NOT_DEFAULT = {bool: True, int: 7, str: "text", list: ["text"], dict: {"cpus": 7}}

each_release = pytest.mark.parametrize("release", OWNERS)


@pytest.fixture
def data(tmp_path, release):
    data = DataFolder.of(tmp_path, OWNERS[release])
    shutil.copytree(RELEASED / release / "data", data.path)
    return data


def read_as_json(data, host):
    """Return a host's record as today's code reads it, with the types of JSON."""
    return json.loads(json.dumps(asdict(HostRecords(data.records).read(host))))


@pytest.mark.parametrize("release", [release for release in NUMBERED if release not in ("0.3", "0.4", "0.5")])
def test_the_state_was_written_by_the_commit_of_its_release(release):
    """Earlier states do not name their release."""
    resources = json.loads((RELEASED / release / "dev.json").read_text())["deployment"]["resources"]
    (written_by,) = {one["inputs"][VERSION_KEY] for one in resources if VERSION_KEY in one.get("inputs", {})}
    assert written_by.startswith(f"{release}.")
    assert f"+g{COMMITS[release]}" in written_by


@each_release
def test_host_records_and_update_logs_are_read_whole(data):
    records = list(data.records.glob("*.json"))
    assert records
    for record in records:
        assert read_as_json(data, record.stem).items() >= json.loads(record.read_text()).items()
    (log,), (file,) = read_logs(data.updates), data.updates.iterdir()
    assert len([operation for operation in log if operation.ended]) == file.read_text().count('"begins"') > 5


@each_release
def test_each_field_of_a_host_record_is_read_if_it_is_set(data):
    """Most fields are set only during an installation, so the stored records have their defaults."""
    file = data.records / "n1.json"
    stored = {name: NOT_DEFAULT[type(value)] for name, value in json.loads(file.read_text()).items()}
    file.write_text(json.dumps(stored))
    assert read_as_json(data, "n1").items() >= stored.items()


@pytest.mark.parametrize("release", [release for release in OWNERS if release != "70effa7"])
def test_the_record_of_volumes_is_read_whole(data):
    stored = json.loads((data.records / "volumes" / "blue.json").read_text())
    assert stored["members"]
    assert asdict(decode(Known, stored)).items() >= stored.items()


@each_release
def test_backups_open(data, release):
    seed = base64.b64decode((RELEASED / release / "seed").read_text())
    (consul, snapshot), (swarm, raft) = (unseal(seed, file.read_bytes()) for file in sorted(data.backups.iterdir()))
    assert (consul.kind, swarm.kind, swarm.cluster) == ("consul", "swarm", "blue")
    check_snapshot(snapshot, host="n1")
    with tarfile.open(fileobj=io.BytesIO(raft)) as archive:
        assert "swarm/docker-state.json" in archive.getnames()
