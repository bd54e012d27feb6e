"""`examples/postgres` on servers that are only half dead, while clients write."""

import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests.lab.advice import Person, advice_of
from tests.lab.replicated import faults
from tests.lab.replicated.site import HOSTS, others
from tests.lab.replicated.situations import (
    ask_directly,
    await_decision,
    bring_back,
    join_six_times_at_once,
    keep_away_for_long,
)
from tests.lab.replicated.small_site import SMALL_SITE, SmallSite
from tests.lab.replicated.writers import Writes
from tests.lab.snapshot import running
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("examples/postgres", "metalswarm/swarm/redundancy", "metalswarm/swarm/health")


@pytest.fixture(scope="module")
def site() -> Iterator[SmallSite]:
    with running(SMALL_SITE) as stack:
        site = SmallSite(stack)
        site.await_whole()
        yield site


@pytest.fixture
def writes(site: SmallSite) -> Iterator[Writes]:
    """Afterwards, the database must be whole again without a person, and have each acknowledged write."""
    with site.written_to() as writes:
        writes.await_more()
        began = time.monotonic()
        yield writes
        site.await_whole()
        writes.await_more()
        print(f"{len(writes.acknowledged)} writes, longest pause {writes.longest_pause(began):.1f} s")
    assert writes.acknowledged.keys() <= site.notes()


def containers(site: SmallSite, hosts: list[str]) -> list[str]:
    return [site.stack.ssh(host, f"echo {site.container}") for host in hosts]


def red_status(site: SmallSite, words: str) -> str:
    said = [""]

    def says_so() -> bool:
        status = site.status()
        said[0] = status.stdout
        return status.returncode == 1 and words in " ".join(status.stdout.split())

    try:
        wait_for(f"status says {words!r}", says_so, seconds=90)
    finally:
        print(said[0])
    return said[0]


@pytest.mark.job("hung")
@pytest.mark.parametrize("fault", [faults.hung_postmaster, faults.hung_patroni], ids=["postmaster", "patroni"])
def test_a_primary_that_hangs_gives_way(site: SmallSite, writes: Writes, fault: faults.Fault) -> None:
    primary = site.primary()
    good, hung = containers(site, others(primary)), containers(site, [primary])
    with fault(site.stack.lab.host(primary)):
        site.await_other_primary(primary)
        writes.await_more()
        wait_for("the hung replica is replaced", lambda: containers(site, [primary]) != hung, seconds=120)
    assert containers(site, others(primary)) == good


@pytest.mark.job("hung")
def test_a_primary_whose_wal_hangs_gives_way(site: SmallSite, writes: Writes) -> None:
    primary = site.primary()
    good = containers(site, others(primary))
    hang_the_wal(site, primary)
    assert ask_directly(site, primary, "SELECT 1") == "1"
    site.await_other_primary(primary)
    writes.await_more()
    assert containers(site, others(primary)) == good


def hang_the_wal(site: SmallSite, primary: str) -> None:
    """Freeze a session that has the WAL's lock, as a disk that hangs does. With `commit_delay`, it mostly has it."""
    commits = "DO $$ BEGIN LOOP PERFORM pg_logical_emit_message(false, $x$x$x$, $x$x$x$, true); END LOOP; END $$"
    settings = "-c commit_delay=100000 -c commit_siblings=0"
    run = f"docker exec --detach -e PGOPTIONS='{settings}' {site.container} psql --host /tmp -c '{commits}'"
    site.stack.ssh(primary, run)
    session = "SELECT pid FROM pg_stat_activity WHERE query LIKE 'DO $$ BEGIN LOOP PERFORM%'"
    wait_for("the session runs", lambda: bool(ask_directly(site, primary, session)))
    kill = f"docker exec {site.container} sh -c 'kill -%s {ask_directly(site, primary, session)}'"
    position = "SELECT pg_current_wal_flush_lsn()"

    def stands_still() -> bool:
        site.stack.ssh(primary, f"{kill % 'CONT'}; {kill % 'STOP'}")
        before, _, after = ask_directly(site, primary, position, "SELECT 1 FROM pg_sleep(3)", position).split()
        return before == after

    wait_for("the WAL stands still", stands_still, seconds=60)


@pytest.mark.job("hung")
def test_a_busy_primary_with_all_connections_in_use_stays(site: SmallSite, writes: Writes) -> None:
    primary, before = site.primary(), containers(site, [*HOSTS])
    end = time.time() + 70
    rest = f"{end} - extract(epoch FROM clock_timestamp())"
    busy, idle = f"DO $$ BEGIN WHILE {rest} > 0 LOOP END LOOP; END $$", f"SELECT pg_sleep({rest})"

    def occupy(sql: str) -> None:
        while time.time() < end and site.send(primary, sql, timeout=120).error:
            time.sleep(1)  # a refused client tries again

    with ThreadPoolExecutor(102) as clients:
        clients.map(occupy, [busy] * 2 + [idle] * 100)
        red_status(site, "remaining connection slots")
    writes.await_more()
    assert (site.primary(), containers(site, [*HOSTS])) == (primary, before)


@pytest.mark.job("network")
def test_the_locks_of_a_vanished_client_end(site: SmallSite, writes: Writes) -> None:
    primary = site.primary()
    client = others(primary)[0]
    site.query("DROP TABLE IF EXISTS stock; CREATE TABLE stock AS SELECT id, 0 AS n FROM generate_series(1, 6) id")
    lockers = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'UPDATE stock%'"
    with ThreadPoolExecutor(6) as clients:
        # The connections go through different proxies. One client vanishes in the middle of a statement.
        for row in range(1, 7):
            update = f"UPDATE stock SET n = 1 WHERE id = {row}{'; SELECT pg_sleep(3600)' * (row == 1)}"
            clients.submit(site.send, client, update, idle=3600, timeout=20)
        wait_for("six rows are locked", lambda: ask_directly(site, primary, lockers) == "6")
        with faults.pulled_cable(site.stack.lab.host(client)):
            assert site.query("UPDATE stock SET n = n + 2 RETURNING n", primary, timeout=120) == [[2]] * 6
            writes.await_more()
    site.await_whole()
    assert site.primary() == primary


@pytest.mark.job("network")
def test_a_primary_without_the_overlay_network_gives_way(site: SmallSite, writes: Writes) -> None:
    primary = site.primary()
    good = containers(site, others(primary))
    with faults.lost_overlay(site.stack.lab.host(primary)):
        site.await_other_primary(primary)
        writes.await_more()
        advice = advice_of(red_status(site, "does not answer this replica"))
        assert primary in advice
        assert "repair" not in advice
    site.await_whole()
    assert containers(site, others(primary)) == good


@pytest.mark.job("repairs")
@pytest.mark.usefixtures("writes")
def test_a_replica_whose_wal_is_gone_gets_a_new_copy(site: SmallSite) -> None:
    primary = site.primary()
    replica = others(primary)[-1]
    old_copy = "/var/lib/docker/volumes/shop_postgres/_data/patroni/old-copy"
    site.stack.ssh(replica, f"touch {old_copy}")
    keep_away_for_long(site, replica)
    site.await_whole()
    assert site.stack.ssh(replica, f"ls {old_copy} || true") == ""
    assert site.primary() == primary


@pytest.mark.job("stalls")
def test_commits_that_wait_for_connected_replicas_are_reported(site: SmallSite, writes: Writes) -> None:
    primary = site.primary()
    with ExitStack() as frozen:
        for host in others(primary):
            frozen.enter_context(faults.hung_wal_receiver(site.stack.lab.host(host)))
        red_status(site, "no replica confirms the commits")
    writes.await_more()
    assert site.primary() == primary


@pytest.mark.job("stalls")
@pytest.mark.usefixtures("writes")
def test_a_replica_that_streams_but_replays_nothing_is_restarted(site: SmallSite) -> None:
    primary = site.primary()
    replica = others(primary)[0]
    stuck = containers(site, [replica])
    with faults.hung_replay(site.stack.lab.host(replica)):
        ask_directly(site, primary, "SELECT pg_logical_emit_message(true, '', repeat('x', 4000000))")
        wait_for("the replica is replaced", lambda: containers(site, [replica]) != stuck, seconds=240, interval=2)


@pytest.mark.job("repairs")
@pytest.mark.usefixtures("writes")
def test_six_large_joins_have_enough_shared_memory(site: SmallSite) -> None:
    join_six_times_at_once(site)


@pytest.mark.job("logins")
def test_the_application_is_no_superuser_and_owns_a_database_that_was_moved_in(site: SmallSite) -> None:
    assert site.query("SELECT current_user::text, current_setting('is_superuser')") == [["app", "off"]]
    site.database("psql -c 'CREATE EXTENSION IF NOT EXISTS pageinspect' -c 'CREATE TABLE moved AS SELECT 42 AS n'")
    assert "permission denied" in site.send("n1", "SELECT n FROM moved").error
    move = "pg_dump --host db --format custom | database load --no-owner --no-acl"
    site.stack.ssh("n1", f"docker exec {site.container} sh -c '{move}'")
    assert site.query("SELECT n FROM moved") == [[42]]
    site.query("DROP TABLE moved")


@pytest.mark.job("logins")
@pytest.mark.usefixtures("writes")
def test_new_passwords_need_only_an_update(site: SmallSite) -> None:
    secrets = site.stack.project.environment
    old = {"postgres": secrets["METALSWARM_SECRET_ADMIN"], "app": secrets["METALSWARM_SECRET_DB"]}
    old["replicator"] = old["postgres"]
    secrets |= {"METALSWARM_SECRET_ADMIN": "new-admin-password", "METALSWARM_SECRET_DB": "new-'app'-100%-password"}
    site.up().expect()
    for user, password in old.items():
        login = f"docker exec -e PGPASSWORD={password} {site.container} database psql -U {user} -c '' 2>&1"
        assert "password authentication failed" in site.stack.ssh("n1", login, check=False)


@pytest.mark.job("last copy")
def test_the_last_copy_becomes_the_primary_when_a_person_decides(site: SmallSite, writes: Writes) -> None:
    stack, primary = site.stack, site.primary()
    survivor, replica = others(primary)
    person = Person(stack)
    # The survivor confirms the last commits, so it lacks none. Patroni cannot know that.
    stack.lab.host(replica).kill()
    writes.await_more(1)
    stack.lab.host(primary).kill()

    recovered = person.run("metalswarm recover blue")
    assert recovered.returncode == 0, recovered.stdout
    command = await_decision(person)
    assert f"--candidate {survivor}" in command
    container = containers(site, [survivor])

    bring_back(site, [primary, replica], recovered.stdout)
    update = person.run("pulumi up --yes", timeout=600)
    assert update.returncode, update.stdout
    assert command in " ".join(update.stdout.split()), update.stdout
    assert not re.search(f"repair the replica .* {survivor}", "".join(stack.said))
    assert containers(site, [survivor]) == container

    for typed in (command, "pulumi up --yes"):
        done = person.run(typed)
        assert done.returncode == 0, done.stdout
