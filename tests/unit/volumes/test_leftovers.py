"""The deletion and reuse of volumes without a Docker Engine, on real directories."""

import json
from types import SimpleNamespace

import pytest

from metalswarm.errors import HostError
from metalswarm.host.marker import Marker, MarkerState
from metalswarm.volumes.inspecting import leftovers
from metalswarm.volumes.stock import copies
from tests.unit.host.test_script import Shell
from tests.unit.small_fleet import small_fleet

RELEASED = Marker("shop/prod", "n1", 1, "g1", MarkerState.RELEASED, False, "machine")


@pytest.fixture
def host(tmp_path, monkeypatch):
    markers = [RELEASED]
    for module in (copies, leftovers):
        monkeypatch.setattr(module, "connect_quietly", lambda *_: Shell())
    monkeypatch.setattr(copies, "_ask_engine", lambda *_: copies._Engine(str(tmp_path), running=False))
    monkeypatch.setattr(leftovers, "data_folder", lambda *_: SimpleNamespace(path=str(tmp_path)))
    monkeypatch.setattr(leftovers, "read_marker", lambda _: markers[-1])
    monkeypatch.setattr(leftovers, "write_marker", lambda _, marker: markers.append(marker))
    ctx = SimpleNamespace(fleet=small_fleet(tmp_path), access=lambda _: Shell.access)

    def add(path, *lineage):
        (tmp_path / "volumes" / path).mkdir(parents=True)
        (tmp_path / "volumes" / path / "rows").write_text(path)
        if lineage:
            (tmp_path / "volumes" / f"{path}.marker").write_text(json.dumps({"lineage": lineage}))

    return SimpleNamespace(
        ctx=ctx,
        add=add,
        markers=markers,
        volumes=tmp_path / "volumes",
        left=lambda: leftovers.find_leftovers(ctx, "n1"),
    )


def test_a_purge_deletes_all_copies_and_no_file_of_docker(host):
    host.add("db/stale", "a")
    host.add("db/kept-2027-01-01-abcd")
    host.add("logs/_data")
    (host.volumes / "empty/_data").mkdir(parents=True)
    (host.volumes / "metadata.db").touch()
    assert str(host.left()) == "db (kept-2027-01-01-abcd, stale), logs (_data)"
    leftovers.purge(host.ctx, host.left())
    assert [path.name for path in host.volumes.iterdir()] == ["metadata.db"]


def test_a_purge_deletes_nothing_while_a_device_is_mounted_on_a_volume(host):
    host.add("db/_data")
    (host.volumes / "files").mkdir()
    (host.volumes / "files/opts.json").write_text('{"MountType":"none","MountDevice":"/srv"}')
    left = host.left()
    (host.volumes / "files/_data").symlink_to("/proc")
    with pytest.raises(HostError, match="files/_data is a mount point"):
        leftovers.purge(host.ctx, left)
    assert (host.volumes / "db/_data/rows").exists()


def test_the_latest_copy_of_each_volume_is_accepted(host):
    host.add("db/stale-2027-01-01-abcd", "a")
    host.add("db/stale", "a", "a.b")
    (host.volumes / "db/_data").mkdir()
    host.add("logs/_data")
    host.add("logs/stale", "c")
    leftovers.accept(host.ctx, host.left())
    assert (host.volumes / "db/_data/rows").read_text() == "db/stale"
    assert (host.volumes / "logs/_data/rows").read_text() == "logs/_data"
    left = host.left()
    assert left.owner == host.ctx.fleet.owner
    database, logs = left.latest
    assert database.marker.lineage[:-1] == ("a", "a.b")
    assert logs.marker is None
    assert str(left) == "db (_data, stale-2027-01-01-abcd), logs (_data, stale)"
