"""Wagtail on `examples/postgres`, while clients write through HTTPS. The tests continue one another."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.acme import Pebble
from tests.lab.labs import small_lab
from tests.lab.replicated.faults import power_cut, pulled_cable
from tests.lab.replicated.site import HOSTS, ReplicatedSite
from tests.lab.replicated.writers import Writes
from tests.lab.stack import LabStack
from tests.waiting import wait_for

pytestmark = [
    pytest.mark.lab,
    pytest.mark.engine,
    pytest.mark.full,
    pytest.mark.story,
    pytest.mark.lengthy,
    pytest.mark.alone,
]
COVERS = ("examples/postgres", "metalswarm/swarm/redundancy", "metalswarm/compose/consul.py")


@pytest.fixture(scope="module")
def site(pulumi_bin: Path, compose_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ReplicatedSite]:
    with (
        small_lab(hosts=3) as lab,
        Pebble(tmp_path_factory.mktemp("acme") / "pebble", str(lab.spec.mirror_address)) as pebble,
    ):
        site = ReplicatedSite(LabStack(lab.spec.directory / "stack", pulumi_bin, lab), pebble.start())
        site.describe()
        site.up().expect()
        yield site


@pytest.fixture(scope="module")
def writes(site: ReplicatedSite) -> Iterator[Writes]:
    with site.written_to() as writes:
        writes.await_more()
        yield writes


@pytest.fixture
def no_write_is_lost(site: ReplicatedSite, writes: Writes) -> Iterator[None]:
    began = time.monotonic()
    yield
    site.await_whole()
    writes.await_more()
    acknowledged = {*writes.acknowledged.copy()}
    print(f"{len(writes.since(began))} writes, longest pause {writes.longest_pause(began):.1f} s")
    assert acknowledged <= site.notes()


def test_wagtail_runs_on_three_copies(site: ReplicatedSite) -> None:
    site.await_whole()
    assert "Welcome to your new Wagtail site" in site.visit("cms").text
    assert not site.stack.ssh("n1", "docker volume ls --quiet --filter label=com.docker.volume.anonymous")
    assert site.database("ctl list").count("streaming") == 2


def test_a_second_container_on_a_volume_waits_for_the_first(site: ReplicatedSite) -> None:
    image = f"$(docker inspect --format '{{{{.Image}}}}' {site.container})"
    run = f"docker run --rm --network none --volume cms_postgres:/data {image}"
    assert site.stack.ssh("n1", f"{run} flock --nonblock --conflict-exit-code 75 /data true; echo $?") == "75"


@pytest.mark.usefixtures("no_write_is_lost")
def test_a_power_cut_of_the_primary(site: ReplicatedSite, writes: Writes) -> None:
    with power_cut(site.stack.lab.host(primary := site.primary())):
        site.await_other_primary(primary)
        writes.await_more()


@pytest.mark.usefixtures("no_write_is_lost")
def test_a_partition_of_the_primary(site: ReplicatedSite, writes: Writes) -> None:
    with pulled_cable(site.stack.lab.host(primary := site.primary())):
        site.await_other_primary(primary)
        writes.await_more()


@pytest.mark.usefixtures("no_write_is_lost")
def test_a_rolling_reboot(site: ReplicatedSite) -> None:
    before = site.identities("boot id")
    site.stack.fleet["pools"]["core"]["reboot"] = "once"
    site.up().expect()
    assert before.isdisjoint(site.identities("boot id"))


@pytest.mark.usefixtures("no_write_is_lost")
def test_a_reinstall_of_all_three_hosts(site: ReplicatedSite) -> None:
    """They are the managers, so an update may reinstall only one of them."""
    before = site.identities("machine id")
    for host in HOSTS:
        site.stack.fleet.setdefault("hosts", {})[host] = {"generation": 2}
        site.up().expect()
    assert before.isdisjoint(site.identities("machine id"))


def test_a_replica_that_stops_streaming_is_restarted(site: ReplicatedSite) -> None:
    replica = next(host for host in HOSTS if host != site.primary())
    container = site.stack.ssh(replica, f"echo {site.container}")
    # This replica can store no more changes, but Patroni still answers.
    site.stack.ssh(replica, f"docker exec {container} chmod 0 /var/lib/postgresql/data/patroni/pg_wal")
    site.database("psql -c 'SELECT pg_switch_wal()'")
    wait_for("the replica is stopped", lambda: container not in site.stack.ssh(replica, "docker ps -q"), seconds=300)
    assert "no replica to spare" in " ".join(site.status().stdout.split())
    site.stack.ssh(replica, "chmod 700 /var/lib/docker/volumes/cms_postgres/_data/patroni/pg_wal")
    site.await_whole()


@pytest.mark.usefixtures("no_write_is_lost")
def test_a_primary_that_restarts_without_replicas_accepts_no_write(site: ReplicatedSite, writes: Writes) -> None:
    stack, primary = site.stack, site.primary()
    replicas = [host for host in HOSTS if host != primary]

    def waits_for_any_replica() -> bool:
        return "*" in site.database("psql -Atc 'SHOW synchronous_standby_names'", primary, check=False)

    def ask_directly(query: str) -> str:
        return stack.ssh(primary, f'docker exec {site.container} psql --host /tmp -Atc "{query}"', check=False)

    def commit_waits() -> bool:
        waiting = ask_directly("SELECT query FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
        return "CREATE TABLE alone" in waiting

    def set_synchronous_commit(value: str) -> None:
        site.database(f"ctl edit-config --force --pg synchronous_commit={value}", primary)
        wait_for("the setting applies", lambda: ask_directly("SHOW synchronous_commit") == value, interval=1)

    for host in replicas:
        stack.ssh(host, f"docker pause {site.container}")
    try:
        wait_for("Patroni has given up both replicas", waits_for_any_replica, seconds=180, interval=2)
        alone = time.monotonic()
        stack.ssh(primary, f"docker kill {site.container}")
        wait_for("it is the primary again", lambda: ask_directly("SELECT pg_is_in_recovery()") == "f", seconds=180)
        # Past the proxies, because they may or may not have kept the address of the killed container.
        stack.ssh(primary, f"docker exec --detach {site.container} psql --host /tmp -c 'CREATE TABLE alone ()'")
        wait_for("a commit waits for a replica", commit_waits, interval=1)
        wait_for("the proxies reach the primary", waits_for_any_replica, seconds=180, interval=2)
        failed = len(writes.failed)
        wait_for("more writes have failed", lambda: len(writes.failed) > failed + 40, interval=1)
        assert not writes.since(alone)
        assert commit_waits()

        # The manual's steps for writing with one copy.
        set_synchronous_commit("local")
        assert ask_directly("CREATE TABLE by_consent ()") == "CREATE TABLE"
        cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
        site.database(f'psql -c "{cancel}"', primary)
        wait_for("no commit waits", lambda: not commit_waits(), interval=1)
        writes.await_more()
        set_synchronous_commit("on")
    finally:
        for host in replicas:
            stack.ssh(host, f"docker unpause {site.container}")


def test_a_dump_undoes_a_dropped_table_and_a_cut_dump_changes_nothing(site: ReplicatedSite) -> None:
    type_, dump = site.stack.shell, "/var/lib/postgresql/data/wagtail.dump"
    site.database("psql -c 'CREATE TABLE precious AS SELECT 42 AS answer'")
    site.database("psql -c 'CREATE SCHEMA app; CREATE TABLE app.kept ()' -c 'CREATE DATABASE \"a/b\"'")
    site.database("psql -c 'CREATE DATABASE closed ALLOW_CONNECTIONS false' -c 'CREATE ROLE reader'")
    site.database("psql -c 'ALTER DATABASE wagtail SET work_mem = 7168' -c 'GRANT ALL ON DATABASE wagtail TO reader'")
    type_("metalswarm run --write-volumes postgres-dump")
    site.database("psql -c 'DROP TABLE precious; CREATE TABLE app.later ()'")
    tables = "psql -Atc \"SELECT tablename FROM pg_tables WHERE tablename IN ('precious', 'later')\""

    type_(f"metalswarm run -T postgres-dump cat {dump} >wagtail.dump")
    assert type_("head -c -200 wagtail.dump | metalswarm exec -T postgres database load || echo failed") == "failed"
    type_(f"metalswarm run -T postgres-dump cat {dump.replace('wagtail', 'postgres')} >other.dump")
    assert "not of wagtail" in type_("metalswarm exec -T postgres database load <other.dump 2>&1 || true")
    assert "whole database" in type_("metalswarm exec -T postgres database load -t precious <wagtail.dump 2>&1 || true")
    assert "a%2Fb.dump" in type_("metalswarm run -T postgres-dump ls /var/lib/postgresql/data")
    assert site.database(tables) == "later"
    type_("metalswarm exec -T postgres database load <wagtail.dump")
    assert site.database(tables) == "precious"


def test_the_dump_restores_a_database_whose_three_copies_are_lost(site: ReplicatedSite) -> None:
    stack, data = site.stack, "/var/lib/docker/volumes/cms_postgres/_data/patroni"
    for host in HOSTS:
        stack.ssh(host, f"docker pause {site.container}")
    for host in HOSTS:
        # n3 is left as after a power cut during its first copy.
        loss = f"rm {data}/global/pg_control; touch {data}/backup_label" if host == "n3" else f"rm -r {data}"
        stack.ssh(host, f"{loss}; docker kill {site.container}")

    stack.shell("metalswarm run -T postgres-dump cat /var/lib/postgresql/data/roles.sql >roles.sql")

    def all_wait() -> bool:
        return [member["state"] for member in site.members().values()] == ["stopped"] * 3

    wait_for("the empty replicas wait for a primary", all_wait, seconds=300, interval=3)
    stack.shell("printf 'postgres\\nYes I am aware\\n' | metalswarm run -T postgres database ctl remove postgres")
    site.await_whole()
    assert "PASSWORD" not in (stack.project.folder / "roles.sql").read_text()
    stack.shell("metalswarm exec -T postgres database psql --set ON_ERROR_STOP=1 <roles.sql")
    stack.shell("metalswarm exec -T postgres database load <wagtail.dump")
    assert site.database("psql -Atc 'SELECT answer FROM precious'") == "42"
    granted = "SELECT has_database_privilege('reader', 'wagtail', 'CREATE')"
    assert site.database(f"psql -At -c 'SHOW work_mem' -c \"{granted}\"").split() == ["7MB", "t"]
    wait_for("the site is back", lambda: "Welcome" in site.visit("cms").text)
