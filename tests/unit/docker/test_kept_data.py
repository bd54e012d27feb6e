"""Data of a kept engine, whose folder only the engine knows. The scripts run in a real shell, on folders made here."""

import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.docker import engine
from metalswarm.docker import spec as paths
from metalswarm.docker.engine import ensure_engine
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import HostError
from metalswarm.wait import Run
from tests.unit.host.replay import Replay


class Api:
    """The API of an engine that `dockerd --data-root` has started."""

    root = Path()

    def __init__(self, ssh: Any, *, timeout: float = 0) -> None:
        self.host = "n1"

    def __enter__(self) -> Api:
        return self

    def __exit__(self, *error: object) -> None:
        pass

    def version(self) -> str:
        return "24.0.7"

    def info(self) -> dict[str, str]:
        self.root.mkdir(exist_ok=True)
        return {"DockerRootDir": str(self.root)}


@pytest.fixture
def ctx(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    (tmp_path / "bin").mkdir()
    host = Replay(tmp_path / "bin")
    host.program("mountpoint", '#!/bin/sh\n[ "$3" = / ]\n')
    host.program("systemd-escape", "#!/bin/sh\necho some.mount\n")
    host.program("docker", "#!/bin/sh\necho runc\n")
    states = "echo LoadState=loaded; echo ActiveState=active; echo SubState=running"
    host.program("systemctl", f'#!/bin/sh\n[ "$1" != --quiet ] || exit 0\n{states}\n')
    monkeypatch.setattr(Api, "root", tmp_path / "srv")
    monkeypatch.setattr(engine, "DockerApi", Api)
    for name in ("DATA_RECORD", "STARTED", "DAEMON_JSON"):
        monkeypatch.setattr(paths, name, str(tmp_path / name))
    monkeypatch.setattr(engine, "AUTHORITIES", str(tmp_path / "ca.pem"))
    deadlines = SimpleNamespace(ssh=1, engine=1)
    ssh = SimpleNamespace(connect=lambda access, deadline: host)
    return SimpleNamespace(ssh=ssh, run=Run(), fleet=SimpleNamespace(deadlines=deadlines, hosts={}))


def test_a_kept_engine_is_updated_wherever_its_unit_puts_its_data(ctx: Any, tmp_path: Path) -> None:
    usual = {"data-root": str(tmp_path / "usual")}
    access = Replay(tmp_path).access
    kept = EngineSpec(host="n1", access=access, authority="blue", daemon=usual, keep=True)
    assert ensure_engine(ctx, kept).version == "24.0.7"
    known = EngineSpec(host="n1", access=access, authority="blue", daemon=usual, keep=True, known=True)
    ensure_engine(ctx, known)
    assert not (tmp_path / "usual").exists()
    shutil.rmtree(tmp_path / "srv")
    with pytest.raises(HostError, match=f"the data of the last update is gone from {tmp_path}/srv"):
        ensure_engine(ctx, known)
