"""The raft directory of a manager is found in the folder that its engine uses, on a real sshd with real files."""

import io
import os
import tarfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.commands.cluster_backup.backup import put_raft, raft_age
from metalswarm.docker import data
from metalswarm.docker import spec as paths
from metalswarm.docker.config import in_swarm
from metalswarm.ssh.session import Ssh

WRITTEN = 1_700_000_000


@pytest.fixture(autouse=True)
def daemon_json(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "daemon.json"
    monkeypatch.setattr(paths, "DAEMON_JSON", str(path))
    return path


def write_state(swarm: Path, changed: int = WRITTEN) -> None:
    """Write the files of a manager that last joined or started at `changed`."""
    log = swarm / "raft" / "wal-v3-encrypted"
    log.mkdir(parents=True)
    (log / "0-0.wal").write_text("entries")
    os.utime(log / "0-0.wal", (WRITTEN, WRITTEN))
    (swarm / "docker-state.json").write_text("{}")
    os.utime(swarm, (changed, changed))


def settings(root: Path) -> Any:
    return SimpleNamespace(fleet=SimpleNamespace(docker=SimpleNamespace(data_root=str(root))))


def spec(root: Path) -> Any:
    return SimpleNamespace(data_root=str(root))


@pytest.mark.parametrize("folder", ["swarm", "165536.165536/swarm"])
def test_a_manager_is_recognised_with_and_without_user_namespaces(ssh: Ssh, tmp_path: Path, folder: str) -> None:
    root = tmp_path / "docker"
    assert (raft_age(settings(root), ssh), in_swarm(ssh, spec(root))) == (None, False)
    write_state(root / folder)
    assert (raft_age(settings(root), ssh), in_swarm(ssh, spec(root))) == (WRITTEN, True)


def test_a_swarm_from_before_user_namespaces_is_not_the_current_one(ssh: Ssh, tmp_path: Path) -> None:
    write_state(tmp_path / "swarm", changed=WRITTEN - 60)
    (tmp_path / "165536.165536" / "swarm").mkdir(parents=True)
    assert raft_age(settings(tmp_path), ssh) is None


def test_a_kept_engine_has_its_own_data_root(ssh: Ssh, tmp_path: Path, daemon_json: Path) -> None:
    write_state(tmp_path / "srv" / "swarm")
    daemon_json.write_text(f'{{"data-root": "{tmp_path}/srv"}}')
    assert raft_age(settings(tmp_path / "docker"), ssh) == WRITTEN


def test_an_engine_whose_unit_sets_its_folder_has_named_it(
    ssh: Ssh, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(data, "DATA_ROOT", str(tmp_path / "docker"))
    monkeypatch.setattr(paths, "DATA_RECORD", str(tmp_path / "record"))
    write_state(tmp_path / "srv" / "swarm")
    assert raft_age(settings(tmp_path / "docker"), ssh) is None
    (tmp_path / "record").write_text(str(tmp_path / "srv"))
    assert raft_age(settings(tmp_path / "docker"), ssh) == WRITTEN
    # Since that update, the host's owner may have moved the engine back.
    write_state(tmp_path / "docker" / "swarm", changed=WRITTEN + 60)
    (tmp_path / "docker" / "swarm" / "raft").rename(tmp_path / "docker" / "swarm" / "none")
    assert raft_age(settings(tmp_path / "docker"), ssh) is None


def test_a_backup_is_restored_where_the_engine_reads_it(ssh: Ssh, tmp_path: Path) -> None:
    write_state(tmp_path / "165536.165536" / "swarm")
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        for name in ("swarm/docker-state.json", "swarm/raft/restored"):
            entry = tarfile.TarInfo(name)
            entry.size = 2
            tar.addfile(entry, io.BytesIO(b"{}"))
    put_raft(settings(tmp_path), ssh, archive.getvalue())
    swarm = tmp_path / "165536.165536" / "swarm"
    assert (swarm / "raft" / "restored").exists()
    assert (tmp_path / "165536.165536" / "swarm.old" / "raft" / "wal-v3-encrypted").exists()
    assert not (tmp_path / "swarm").exists()
