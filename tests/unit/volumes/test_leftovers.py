"""The deletion and reuse of volumes without a Docker Engine, on real directories."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from metalswarm.errors import HostError, HostFault, PlanRefused
from metalswarm.host.marker import Marker, MarkerState
from metalswarm.volumes.inspecting import leftovers
from metalswarm.volumes.stock import copies
from tests.unit.host.test_script import Shell
from tests.unit.small_fleet import small_fleet

RELEASED = Marker("shop/prod", "n1", 1, "g1", MarkerState.RELEASED, False, "machine")
MEMBER, ENGINE, SPARE, IN_NO_POOL = "n1", "n3", "n4", "n5"


@pytest.fixture
def host(tmp_path, monkeypatch):
    markers = [RELEASED]
    for module in (copies, leftovers):
        monkeypatch.setattr(module, "connect_quietly", lambda *_: Shell())
    monkeypatch.setattr(copies, "_ask_engine", lambda *_: (str(tmp_path), copies.Stock(running=False)))
    monkeypatch.setattr(leftovers, "data_folder", lambda *_: SimpleNamespace(path=str(tmp_path)))
    monkeypatch.setattr(leftovers, "read_marker", lambda _: markers[-1])
    monkeypatch.setattr(leftovers, "write_marker", lambda _, marker: markers.append(marker))
    (tmp_path / "docker").write_text('#!/bin/sh\necho "$@" >"$0.arguments"\n')
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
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
        left=lambda name=MEMBER: leftovers.find_leftovers(ctx, name),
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


def claimed(name, owner="shop/prod"):
    return replace(RELEASED, owner=owner, host=name, state=MarkerState.CLAIMED)


@pytest.mark.parametrize(
    ("name", "marker", "words"),
    [
        (SPARE, claimed(SPARE, "shop/staging"), "shop/staging still uses the host"),
        (SPARE, claimed(MEMBER), "shop/prod still uses the host"),
        *((name, claimed(name), "shop/prod still uses the host") for name in (MEMBER, ENGINE, IN_NO_POOL)),
        (SPARE, None, "it has no ownership marker"),
    ],
    ids=["other stack", "other name", "member", "engine", "not released yet", "no marker"],
)
def test_the_volumes_of_a_host_in_use_stay_even_if_it_was_claimed_after_the_listing(host, name, marker, words):
    host.add("db/stale", "a")
    left = host.left(name)
    host.markers.append(marker)
    with pytest.raises(PlanRefused, match=words):
        host.left(name)
    for change in (leftovers.purge, leftovers.accept):
        with pytest.raises(PlanRefused, match=words):
            change(host.ctx, left)
    assert (host.volumes / "db/stale/rows").exists()
    assert host.markers == [RELEASED, marker]


@pytest.mark.parametrize("marker", [claimed(SPARE), replace(RELEASED, owner="shop/staging")])
def test_a_spare_of_this_stack_and_a_host_that_another_has_released_are_purged(host, marker):
    host.add("db/_data")
    host.markers.append(marker)
    leftovers.purge(host.ctx, host.left(SPARE))
    assert [*host.volumes.iterdir()] == []


def test_a_host_in_a_swarm_or_on_hold_keeps_its_volumes(host, tmp_path):
    (tmp_path / "swarm").mkdir()
    (tmp_path / "swarm/docker-state.json").touch()
    with pytest.raises(PlanRefused, match="is still in a swarm"):
        host.left()
    host.ctx.fleet = small_fleet(tmp_path, n4={"hold": "repair"})
    with pytest.raises(PlanRefused, match="is on hold"):
        host.left(SPARE)


def test_a_running_engine_decides_whether_a_volume_can_be_deleted(host, tmp_path, monkeypatch):
    monkeypatch.setattr(copies, "_ask_engine", lambda *_: (str(tmp_path), copies.Stock(running=True)))
    leftovers.purge(host.ctx, host.left())
    assert not (tmp_path / "docker.arguments").exists()
    host.add("db/_data")
    (host.volumes / "closed").mkdir()
    leftovers.purge(host.ctx, host.left())
    assert (tmp_path / "docker.arguments").read_text().endswith("volume rm -- closed db\n")
    assert (host.volumes / "db/_data/rows").exists()


def test_accepted_volumes_of_another_stack_change_their_owner_but_the_host_does_not(host):
    host.add("db/_data")
    host.markers.append(replace(RELEASED, owner="shop/staging"))
    assert host.left().owner == "shop/staging"
    leftovers.accept(host.ctx, host.left())
    assert (host.left().owner, host.markers[-1].owner) == ("shop/prod", "shop/staging")


def takes_over(host, name):
    return leftovers.check_takeover(host.ctx, SimpleNamespace(host=name), "shop/staging")


def test_a_host_with_data_of_another_stack_is_taken_over_only_as_a_spare(host):
    (host.volumes / "empty/_data").mkdir(parents=True)
    assert takes_over(host, MEMBER) is False
    host.add("db/stale")
    assert takes_over(host, SPARE) is True
    with pytest.raises(PlanRefused, match="has volumes of the stack shop/staging"):
        takes_over(host, MEMBER)


def test_mount_options_count_as_data_of_the_other_stack(host):
    (host.volumes / "files/_data").mkdir(parents=True)
    (host.volumes / "files/opts.json").write_text('{"MountType":"nfs","MountDevice":":/staging"}')
    with pytest.raises(PlanRefused, match=r"files \(only its mount options"):
        takes_over(host, ENGINE)
    leftovers.purge(host.ctx, host.left())
    assert takes_over(host, ENGINE) is False


def test_a_released_host_names_the_data_that_stays_or_may_stay_on_it(host, monkeypatch):
    def warnings():
        said = []
        leftovers.report_leftovers(host.ctx, Shell.access, "shop/prod", said.append, off=False)
        return "".join(said)

    def refuse(*_):
        raise HostError("does not answer", fault=HostFault.UNREACHABLE)

    assert warnings() == ""
    host.add("db/_data")
    assert warnings().endswith("stay on its disk: db (_data)\n  To delete them, run `metalswarm volume purge n1`")
    monkeypatch.setattr(copies, "connect_quietly", refuse)
    assert "its volumes stay, and cannot be listed" in warnings()


def test_the_way_to_delete_leftovers_first_brings_the_host_back(host, tmp_path):
    host.add("db/_data")
    host.ctx.fleet, said = small_fleet(tmp_path, n5=None), []
    leftovers.report_leftovers(host.ctx, SimpleNamespace(host="n5"), "shop/prod", said.append, off=True)
    assert "add n5 to the inventory again, and run `metalswarm power n5 on`" in said[0]
