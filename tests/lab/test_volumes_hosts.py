"""A volume whose host is reinstalled, relabelled, released or dead."""

from collections.abc import Iterator

import pytest

from tests.lab.database import DATA, DB, IDLE, VOLUME, Database, database_stack, placed
from tests.lab.stack import warnings

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/volumes",)


@pytest.fixture(scope="module")
def db() -> Iterator[Database]:
    with database_stack() as db:
        db.write({"db": DB})
        db.stack.up().expect()
        yield db


@pytest.mark.job
def test_the_data_survives_the_reinstall_of_all_hosts_that_fit(db: Database) -> None:
    for pool in "ab":
        db.stack.fleet["pools"][pool]["generation"] = 2
    with db.keeping_rows():
        db.stack.up().expect()


def test_the_data_follows_a_label_also_from_a_paused_node(db: Database) -> None:
    stack, source = db.stack, db.host()
    old, new = (stack.fleet["pools"][pool] for pool in ("ab" if source == "n2" else "ba"))
    old["labels"] = {"db": "here"}
    db.write(placed("node.labels.db == here"))
    stack.up().expect()
    stack.ssh("n1", f"docker node update --availability pause {source}")
    new["labels"] = old.pop("labels")
    with db.keeping_rows():
        stack.up().expect()
    assert [db.host()] == new["hosts"]


def test_the_data_moves_before_its_host_leaves_and_other_data_is_named(db: Database) -> None:
    stack, source = db.stack, db.host()
    db.write({"db": DB, "agent": {**IDLE, "volumes": ["/srv:/srv"], "deploy": {"mode": "global"}}})
    stack.up().expect()
    stack.move(source, "spare")
    assert f"bind mount /srv of service shop_agent has data on {source}" in stack.preview().expect().output
    with db.keeping_rows():
        assert warnings(stack.up().expect(), "does not move: bind mount /srv")
    assert db.host() != source


def test_a_dead_host_is_refused_until_its_data_is_given_up_and_no_stale_copy_is_used(db: Database) -> None:
    stack, dead, first = db.stack, db.host(), db.rows()[0]
    (other,) = stack.fleet["pools"]["spare"]["hosts"]
    stack.ssh(dead, "systemctl stop docker.socket docker consul")
    stack.move(other, "a")
    stack.fleet["hosts"] = {dead: {"hold": "dead", "evict": True}}
    said = stack.up().expect(ok=False).output
    assert f"volume {VOLUME} of service shop_db cannot move from {dead}" in said
    stack.fleet.setdefault("limits", {})["abandon"] = [f"{dead}/{VOLUME}"]
    stack.lab.host(dead).kill()
    stack.up().expect()
    assert db.host() == other
    assert db.rows()[0] != first
    assert stack.ssh(other, f"head -n 1 {DATA}/../stale/rows").split() == first
