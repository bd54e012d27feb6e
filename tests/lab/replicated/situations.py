"""Steps of the partial failures that both the lab tests and the benchmark play."""

import re
import shlex
from functools import partial
from itertools import takewhile

from lab.host import LabHost
from tests.lab.advice import Person, advice_of, parts_of
from tests.lab.fleets import together
from tests.lab.labs import ssh
from tests.lab.replicated.faults import power_cut
from tests.lab.replicated.site import HOSTS, ReplicatedDatabase
from tests.waiting import wait_for

_JOIN = "SELECT count(*) FROM big a JOIN big b USING (i)"
_JOINED_ROWS = 2_500_000


def ask_directly(site: ReplicatedDatabase, host: str, *queries: str) -> str:
    """Run SQL on a host's own replica."""
    commands = " ".join(f"-c {shlex.quote(query)}" for query in queries)
    return ssh(site.stack.lab, host, f"{_psql(site)} --host /tmp {commands}", seconds=400)


def _psql(site: ReplicatedDatabase) -> str:
    return f"docker exec {site.container} psql --set ON_ERROR_STOP=1 -Atq"


def keep_away_for_long(site: ReplicatedDatabase, replica: str) -> None:
    """Keep a replica's host off until the primary has removed the WAL that it needs, without waiting 30 minutes."""
    primary = site.primary()
    ask = partial(ask_directly, site, primary)
    oldest = "SELECT min(substr(name, 9)) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'"
    site.database("ctl edit-config --force --set member_slots_ttl=1 --pg wal_keep_size=16MB", primary)
    with power_cut(site.stack.lab.host(replica)):
        needed = ask("SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 9)")

        def is_removed() -> bool:
            return ask("SELECT pg_switch_wal()", "CHECKPOINT", oldest).split()[-1] > needed

        slot = f"SELECT 1 FROM pg_replication_slots WHERE slot_name = '{replica}'"
        wait_for("Patroni drops the slot", lambda: not ask(slot), seconds=180, interval=2)
        wait_for("the WAL is removed", is_removed, seconds=120)
        site.database("ctl edit-config --force --set member_slots_ttl= --pg wal_keep_size=", primary)


def join_six_times_at_once(site: ReplicatedDatabase) -> None:
    """Each join is parallel, and so keeps its hash table in /dev/shm."""
    primary = site.primary()
    fill = f"CREATE UNLOGGED TABLE big AS SELECT i FROM generate_series(1, {_JOINED_ROWS}) i"
    ask_directly(site, primary, "DROP TABLE IF EXISTS big", fill, "ANALYZE big")
    assert "Parallel Hash" in ask_directly(site, primary, f"EXPLAIN {_JOIN}")
    join = partial(ssh, site.stack.lab, primary, f"{_psql(site)} --host db -c '{_JOIN}'", seconds=400)
    assert together(*[join] * 6) == [str(_JOINED_ROWS)] * 6
    ask_directly(site, primary, "DROP TABLE big")


def await_creator(site: ReplicatedDatabase, file: str) -> LabHost:
    """Return the host that creates the database, as soon as its data directory has a file."""
    path = f"disk/docker/volumes/{site.docker_stack}_postgres/_data/patroni/{file}"
    hosts = [*map(site.stack.lab.host, HOSTS)]

    def creators() -> list[LabHost]:
        return [host for host in hosts if (host.spec.machine_directory / path).exists()]

    wait_for("a replica creates the database", lambda: bool(creators()), seconds=1200, interval=0.02)
    return creators()[0]


def await_decision(person: Person) -> str:
    """Wait until `status` asks whether to promote the last copy, and return its command."""
    commands: list[str] = []

    def asks() -> bool:
        status = person.run("metalswarm status")
        assert status.returncode, status.stdout
        commands[:] = re.findall(r"`(metalswarm exec [^`]* failover [^`]*)`", " ".join(status.stdout.split()))
        return bool(commands)

    wait_for("status asks for the decision", asks, seconds=240, interval=2)
    return commands[0]


def bring_back(site: ReplicatedDatabase, dead: list[str], recovered: str) -> None:
    """Make the edits that `metalswarm recover` has printed for the next update, and give up the dead hosts' volumes."""
    stack, person = site.stack, Person(site.stack)
    for edit in takewhile(lambda part: len(part) == 3, parts_of(advice_of(recovered))):
        person.edit(*edit)
    volumes = (f"{site.docker_stack}_postgres", f"{site.docker_stack}_postgres-dump")
    stack.fleet["limits"]["abandon"] = [f"{host}/{volume}" for host in dead for volume in volumes]
    stack._write()
