"""Downloads of official releases, and the decision to build a program instead."""

import hashlib
import io
import os
import platform
import tarfile
import zipfile
from dataclasses import replace
from pathlib import Path

import pytest

from tools import actionlint, cache, consul
from tools.cache import ToolError
from tools.releases import Release, official

HERE = (platform.system(), platform.machine())
BUILT = "probe-1.0-*/probe"


@pytest.fixture(autouse=True)
def empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cache, "CACHE", tmp_path / "cache")
    monkeypatch.setattr(cache, "SHARED", tmp_path / "cache")


def publish(folder: Path, member: str, suffix: str = "tar.gz") -> Release:
    """Write an archive with one program, and describe it."""
    archive = folder / f"1.0-here.{suffix}"
    if suffix == "zip":
        with zipfile.ZipFile(archive, "w") as content:
            content.writestr(member, "")
    else:
        with tarfile.open(archive, "w:gz") as tar:
            entry = tarfile.TarInfo(member)
            entry.mode = 0o755
            tar.addfile(entry, io.BytesIO())
    archives = {HERE: ("here", hashlib.sha256(archive.read_bytes()).hexdigest())}
    url = f"{folder.as_uri()}/{{version}}-{{platform}}.{suffix}"
    return Release(Path(member).name, "1.0", url, archives, nested="/" in member)


@pytest.mark.parametrize(("member", "suffix"), [("top/probe", "tar.gz"), ("probe", "tar.gz"), ("probe", "zip")])
def test_a_release_is_downloaded_once_and_can_be_run(tmp_path: Path, member: str, suffix: str) -> None:
    release = publish(tmp_path, member, suffix)
    program = official(release, built=BUILT)
    assert program == tmp_path / "cache/probe-1.0-official/probe"
    assert os.access(program, os.X_OK)
    (tmp_path / f"1.0-here.{suffix}").unlink()
    assert official(release, built=BUILT) == program


def test_a_release_with_another_sum_is_refused_and_not_unpacked(tmp_path: Path) -> None:
    release = publish(tmp_path, "probe")
    with pytest.raises(ToolError, match=release.archives[HERE][1]):
        official(replace(release, archives={HERE: ("here", "0" * 64)}), built=BUILT)
    assert not list((tmp_path / "cache").rglob("probe"))


@pytest.mark.parametrize(
    ("archives", "reason"), [({HERE: ("absent", "0" * 64)}, "No such file"), ({}, "no checksum is pinned")]
)
def test_a_program_without_a_download_is_built(tmp_path: Path, capsys, archives, reason: str) -> None:
    assert official(replace(publish(tmp_path, "probe"), archives=archives), built=BUILT) is None
    message = capsys.readouterr().err
    assert reason in message
    assert message.startswith("building probe 1.0, because it cannot be downloaded (")


def test_an_earlier_build_stays_in_use(tmp_path: Path) -> None:
    (tmp_path / "cache/probe-1.0-0123456789ab").mkdir(parents=True)
    (tmp_path / "cache/probe-1.0-0123456789ab/probe").touch()
    assert official(publish(tmp_path, "probe"), built=BUILT) is None


@pytest.mark.parametrize(
    ("module", "name", "suffix"), [(consul, "consul", "zip"), (actionlint, "actionlint", "tar.gz")]
)
def test_a_downloaded_program_needs_no_build(tmp_path: Path, monkeypatch, module, name: str, suffix: str) -> None:
    published = publish(tmp_path, name, suffix)
    url = published.url.replace("{version}", published.version)
    monkeypatch.setattr(module, "RELEASE", replace(module.RELEASE, url=url, archives=published.archives))
    monkeypatch.delattr(module, "go_program")
    # The lab's mirror reads Consul's version from the name of this directory.
    assert getattr(module, name)() == tmp_path / f"cache/{name}-{module.VERSION}-official/{name}"
