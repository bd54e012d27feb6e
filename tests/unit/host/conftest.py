"""Scripts for hosts run on this machine, whose own state must not matter."""

from pathlib import Path

import pytest


@pytest.fixture(autouse=True)
def first_boot_result(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr("metalswarm.host.packages._FIRST_BOOT_RESULT", str(tmp_path / "result.json"))
    return tmp_path / "result.json"
