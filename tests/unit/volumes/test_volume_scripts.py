"""The scripts that list, measure and change copies, on real directories."""

import os
from types import SimpleNamespace

import pytest

from metalswarm.errors import HostError
from metalswarm.volumes.stock import copies
from metalswarm.volumes.stock.census_spec import DATA, Copy, Kind, Marker, Stock
from tests.unit.host.test_script import Shell
from tests.unit.small_fleet import small_fleet

DOCKER = """#!/bin/sh
for name; do :; done
case "$3 $4" in
"volume create") [ -d "$ROOT/volumes/$name" ] || mkdir -p "$ROOT/volumes/$name/_data" ;;
"volume inspect") [ -d "$ROOT/volumes/$name" ] && echo "$ROOT/volumes/$name/_data" ;;
*) echo "$ROOT" ;;
esac
"""


@pytest.fixture
def host(tmp_path, monkeypatch):
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("ROOT", str(tmp_path))
    monkeypatch.setattr(copies, "connect_quietly", lambda *_: Shell())
    monkeypatch.setattr(copies, "_ask_engine", lambda *_: (str(tmp_path), copies.Stock(running=True)))
    monkeypatch.setattr(copies, "data_folder", lambda *_: SimpleNamespace(path=tmp_path))
    ctx = SimpleNamespace(fleet=small_fleet(tmp_path), access=lambda _: Shell.access)
    volume = copies.Volume(ctx, "n1", "db")
    data = tmp_path / volume.create({"a": "b"})
    return SimpleNamespace(volume=volume, data=data, stock=lambda: copies.read_stock(ctx, Shell.access))


def test_the_last_write_is_that_of_the_newest_file_or_of_a_later_deletion(host):
    (host.data / "base").mkdir()
    (host.data / "old").touch()
    (host.data / "base/table").write_bytes(os.urandom(100_000))
    for name, seconds in {"old": 999, "base/table": 1_700_000_000.9, "base": 2000, ".": 3000}.items():
        os.utime(host.data / name, (seconds, seconds))
    usage = host.volume.measure()
    assert usage.written == 1_700_000_000
    assert 100_000 <= usage.size < 200_000 < host.volume.free()
    (host.data / "old").unlink()
    assert host.volume.measure().written == int(host.data.stat().st_mtime)


def test_an_empty_copy_has_the_time_of_its_directory_and_a_missing_one_is_an_error(host):
    assert host.volume.measure().written == int(host.data.stat().st_mtime)
    with pytest.raises(HostError, match="stale"):
        host.volume.measure(Kind.STALE)


def test_a_copy_keeps_its_marker_until_it_is_deleted(host):
    marker = Marker(("x",))
    (host.data / "table").touch()
    host.volume.mark(DATA, marker)
    host.volume.rename(DATA, Kind.STALE)
    assert host.stock() == Stock((Copy("n1", "db", "stale", marker=marker),), closed={"db"})
    host.volume.set_aside(Kind.STALE, Kind.KEPT)
    (kept,) = host.stock().copies
    assert (kept.kind, kept.marker) == (Kind.KEPT, marker)
    host.volume.delete(kept.directory)
    assert host.stock() == Stock((Copy("n1", "db", filled=False),))


def test_a_rename_never_replaces_data(host):
    (host.data / "table").touch()
    host.volume.create({}, Kind.INCOMING)
    with pytest.raises(HostError):
        host.volume.rename(Kind.INCOMING, DATA)
    assert (host.data / "table").exists()


def test_a_copy_becomes_a_volume_of_its_own(host):
    (host.data / "table").touch()
    host.volume.split_off(DATA, "other")
    host.volume.reopen()
    assert host.stock().copies == (Copy("n1", "db", filled=False), Copy("n1", "other"))


def test_anonymous_and_remote_volumes_have_no_copies(host, tmp_path):
    (tmp_path / "volumes" / ("a1" * 32) / DATA).mkdir(parents=True)
    (host.data.parent / "opts.json").write_text('{"MountType":"nfs"}')
    (tmp_path / "swarm").mkdir()
    (tmp_path / "swarm/docker-state.json").touch()
    assert host.stock() == Stock(remote={"db"}, in_swarm=True, mounts={"db"})


def test_an_anonymous_volume_is_taken_once_and_its_writer_follows_it(host, tmp_path):
    anonymous = tmp_path / "volumes" / ("a1" * 32)
    (anonymous / DATA).mkdir(parents=True)
    with (anonymous / DATA / "rows").open("w") as rows:
        for _ in range(2):
            host.volume.take(anonymous.name)
        rows.write("later")
    assert (host.data / "rows").read_text() == "later"
    assert host.stock() == Stock((Copy(Shell.access.host, "db"),), taken={anonymous.name})
