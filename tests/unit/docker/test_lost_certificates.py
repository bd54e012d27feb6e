"""A refresh notices that the engine's TLS files are gone, before the next boot does."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from metalswarm.docker import config
from metalswarm.docker.spec import STARTED
from metalswarm.wait import Run


@pytest.mark.parametrize(
    ("lost", "is_due"),
    [("", False), ("cert.pem", True), ("ca.pem", True), ("key.pem", True), ("cert.pem ca.pem key.pem started", False)],
)
def test_a_lost_file_of_a_managed_engine_makes_a_renewal_due(monkeypatch, lost, is_due):
    paths = {name: f"{config.TLS_DIRECTORY}/{name}" for name in ("cert.pem", "ca.pem", "key.pem")} | {
        "started": STARTED
    }
    files = {path: b"{}" for name, path in paths.items() if name not in lost.split()}
    ssh = SimpleNamespace(
        read_all=lambda *wanted: [*map(files.get, wanted)],
        run=lambda command, check: SimpleNamespace(rc=int(command[-1] not in files)),
    )
    monkeypatch.setattr(config, "observe_unit", lambda *_: SimpleNamespace(load="loaded", up=False))
    monkeypatch.setattr(config, "is_runtime_exposed", lambda ssh: False)
    monkeypatch.setattr(config, "accepts_hosts", lambda *_: False)
    monkeypatch.setattr(config, "_certificate_seen", lambda ssh, pem, started: (pem and "digest", None))
    ctx = SimpleNamespace(run=Run(), ssh=SimpleNamespace(connect=lambda *_, **__: ssh))
    assert config.observe_engine(ctx, None).renewal_due(datetime.now(UTC)) == is_due
