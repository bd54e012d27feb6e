"""Recognition of servers by their files; the script runs in a real shell."""

from pathlib import Path

import pytest

from metalswarm.consul import spec as paths
from metalswarm.consul.state import observe_files
from tests.unit.host.replay import Replay


@pytest.mark.parametrize(
    ("files", "server"),
    [
        (["raft/raft.db", "raft/peers.info"], True),  # new with Consul 1.15, also after its upgrade
        (["raft/wal/wal-meta.db", "raft/peers.info"], True),  # new with Consul 1.20 or later
        (["serf/local.snapshot"], False),
    ],
)
def test_a_server_of_any_consul_version_counts_as_formed(
    files: list[str], server: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in files:
        path = tmp_path / "data" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    config = tmp_path / "metalswarm.json"
    config.write_text('{"server": true}')
    monkeypatch.setattr(paths, "DATA", str(tmp_path / "data"))
    monkeypatch.setattr(paths, "CONFIG", str(config))
    host = Replay(tmp_path)
    host.program("systemctl", "#!/bin/sh\nexit 3\n")
    seen = observe_files(host.ssh)
    assert (seen.raft, seen.formed) == (server, server)
    config.write_text('{"server": true, "bootstrap_expect": 3}')
    assert not observe_files(host.ssh).formed
