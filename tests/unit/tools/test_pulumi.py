from pathlib import Path

import pytest

from tools import cache
from tools import pulumi as subject


def _cli(folder: Path, version: str, *, host: bool = True) -> Path:
    folder.mkdir(parents=True)
    for name, text in (("pulumi", f"echo v{version}"), ("pulumi-language-python", "exit 1")):
        if name == "pulumi" or host:
            (folder / name).write_text(f"#!/bin/sh\n{text}\n")
            (folder / name).chmod(0o755)
    return folder / "pulumi"


@pytest.mark.parametrize(
    ("version", "host", "reason"),
    [
        ("3.259.0", True, ""),
        ("3.272.1", True, ""),
        ("3.258.9", True, "3.259 or newer"),
        ("4.0.0", True, "below 4"),
        ("3.265.0", False, "no pulumi-language-python"),
    ],
)
def test_a_cli_on_path_is_used_where_the_program_works_with_it(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    version: str,
    host: bool,
    reason: str,
) -> None:
    on_path = _cli(tmp_path / "bin", version, host=host)
    official = _cli(tmp_path / f"pulumi-{subject.VERSION}-official", subject.VERSION)
    monkeypatch.setenv("PATH", f"{on_path.parent}:/usr/bin:/bin")
    monkeypatch.setattr(cache, "CACHE", tmp_path)
    monkeypatch.setattr(cache, "SHARED", tmp_path)
    assert subject.pulumi() == (official if reason else on_path)
    assert reason in capsys.readouterr().err
