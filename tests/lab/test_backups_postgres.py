"""PostgreSQL survives the death of its host, behind firewalls. The tests build on each other."""

import itertools
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import datetime

import pytest
import yaml

from lab.bmc.client import PowerAct
from tests.lab.backups import HOME, LOCKED, backup_stack, configure, latest, says
from tests.lab.database import VOLUME, Database
from tests.lab.floating import add_floating
from tests.lab.labs import small_lab
from tests.lab.postgres import BIN, SERVICE, postgres_root, query
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.story]
COVERS = ("metalswarm/features/backups", "metalswarm/volumes", "metalswarm/commands/proposals")

NUMBERS = itertools.count(1)


@pytest.fixture(scope="module")
def db(pulumi_bin, tmp_path_factory):
    with small_lab() as lab:
        stack, folder = backup_stack(lab, pulumi_bin), tmp_path_factory.mktemp("image")
        root = postgres_root(lab.spec, folder)
        stack.fleet["pools"]["n3"] = {"purpose": "free", "hosts": ["n3"], "generation": 1, "power": "off"}
        stack.fleet["firewall"] = {"admins": [str(lab.spec.mirror_address)]}
        configure(stack, to=["n1", "n2"], schedule="1m")
        pools = [name for name, one in stack.fleet["pools"].items() if "cluster" in one]
        add_floating(stack, ports=[5432], pools=pools)
        stack.up(timeout=1200).expect()
        with root.open("rb") as files, (folder / "image.tar").open("wb") as image:
            command = f"docker import - {SERVICE['image']} >&2 && docker save {SERVICE['image']}"
            subprocess.run([*stack._ssh_command("n1"), command], stdin=files, stdout=image, check=True)
        says(stack, f"image push {folder}/image.tar")
        db = Database(stack)
        db.write({"db": SERVICE})
        stack.up().expect()
        ask(db, "create table if not exists numbers (n int primary key, filler text)")
        yield db


def client_address(db):
    """Return the address to which all clients connect."""
    return db.stack.fleet["clusters"]["blue"]["floating"]["address"]


def ask(db, sql):
    address = client_address(db)

    def answers():
        with suppress(OSError):
            return query(address, "select 1") == ["1"]
        return False

    wait_for("PostgreSQL answers", answers, seconds=180)
    return query(address, sql)


@contextmanager
def writing(db):
    """Yield the time at which each number was acknowledged."""
    done, acknowledged, address = threading.Event(), {}, client_address(db)

    def write():
        while not done.wait(0.02):
            with suppress(OSError):
                query(address, f"insert into numbers values ({(number := next(NUMBERS))}, repeat('x', 1000))")
                acknowledged[number] = time.time()

    with ThreadPoolExecutor(1) as threads:
        writer = threads.submit(write)
        try:
            wait_for("rows are written", lambda: sum(at < time.time() - 1 for at in [*acknowledged.values()]) > 50)
            yield acknowledged
        finally:
            done.set()
    writer.result()


def check_rows(db, acknowledged, backup):
    """The database is intact, and has all rows up to the backup. Return its rows."""
    owed = {number for number, at in acknowledged.items() if at <= datetime.fromisoformat(backup).timestamp()}
    rows = {*map(int, ask(db, "select n from numbers"))}
    assert len(owed) >= 50
    assert owed <= rows
    check = f"{BIN}/pg_amcheck -h 127.0.0.1 --install-missing --heapallindexed postgres"
    db.stack.ssh(db.host(), f"{LOCKED} docker exec $(docker ps -qf name=shop_db) {check}")
    return rows


def test_heal_and_up_bring_back_every_row_up_to_the_last_backup(db):
    stack = db.stack
    with writing(db) as acknowledged:
        saved = f"find {HOME}/.backup/saved-n1 -newermt @{time.time():.0f}"
        wait_for(
            "the timer has taken a backup", lambda: bool(stack.ssh("n2", saved, check=False)), seconds=300, interval=2
        )
        stack.ssh("n2", f"systemctl stop metalswarm-backup.timer; {LOCKED} true")
        count = len(acknowledged)
        wait_for("later rows are written", lambda: len(acknowledged) > count + 5, seconds=60)
        stack.ssh("n2", "docker pause $(docker ps -qf name=shop_db)")  # as in the next backup
        stack.lab.host("n2").unplug()
        stack.lab.host("n2").kill()
    assert "LATER WRITES ARE LOST" in says(stack, "heal n2 --powered-off")
    stack.fleet = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text())["config"]["metalswarm:fleet"]
    (backup,) = (entry.removeprefix(f"n2/{VOLUME}@") for entry in stack.fleet["limits"]["restore"])
    stack.up(timeout=1200).expect()
    assert f"volume {VOLUME} IS RESTORED from its backup of {backup}" in stack.said[-2]
    assert max(acknowledged) not in check_rows(db, acknowledged, backup)
    assert db.copies() == {("n3", "current")}, "it has never started empty"
    says(stack, "status")


def test_the_copy_of_the_returning_host_is_kept_and_is_not_the_latest_backup(db):
    stack, host = db.stack, db.stack.lab.host("n2")
    stack.ssh("n3", f"systemctl stop metalswarm-backup.timer; {LOCKED} true")
    before, started = latest(stack), time.time()
    host.plug()
    host.power(PowerAct.ON)
    saved = f"find {HOME}/.backup/saved-n1 -newermt @{started:.0f}"
    wait_for(
        "n2 has backed up its old data", lambda: bool(stack.ssh("n2", saved, check=False)), seconds=300, interval=2
    )
    assert latest(stack) == before
    del stack.fleet["hosts"]["n2"], stack.fleet["limits"]["restore"]
    dump = f"{BIN}/pg_basebackup -h 127.0.0.1 -D - -Ft -X fetch -c fast"
    configure(stack, schedule="weekly", dump={f"{VOLUME}/pg": dump})
    stack.up().expect()
    assert db.copies() == {("n3", "current"), ("n2", "given up")}


def test_a_dump_needs_no_pause_and_brings_back_a_dropped_table(db):
    stack = db.stack
    with writing(db) as acknowledged:
        began = time.time()
        says(stack, "volume backup")
    assert not stack.ssh("n3", f"docker events --since {began:.0f} --until 0s --filter event=pause")
    backup = says(stack, "volume snapshots").splitlines()[-1].split()[1]
    ask(db, "drop table numbers")
    says(stack, f"volume restore {VOLUME} --time {backup}")
    check_rows(db, acknowledged, backup)
    assert ("n3", "older") in db.copies()
    says(stack, "status")


def test_no_backup_runs_during_a_move_and_the_series_continues(db):
    stack = db.stack
    says(stack, "volume backup")
    before = says(stack, "volume snapshots").splitlines()[-1]
    # The source's rsync starts while the move is in progress.
    attempt = f"bash /etc/metalswarm-backup/backup.sh now {VOLUME} >/run/attempt 2>&1 </dev/null"
    wrapper = f'#!/bin/sh\n[ -e /run/attempt ] || {attempt}\nexec /usr/bin/rsync "$@"'
    stack.ssh("n3", f"echo '{wrapper}' | install /dev/stdin /usr/local/bin/rsync")
    db.write({"db": SERVICE | {"deploy": SERVICE["deploy"] | {"placement": {"constraints": ["node.hostname == n2"]}}}})
    stack.up().expect()
    assert f"{VOLUME} is being moved" in stack.ssh("n3", "cat /run/attempt")
    ask(db, "select 1")
    says(stack, "volume backup")
    assert before in says(stack, "volume snapshots").splitlines()[:-1]
    stack.ssh("n3", f"systemctl start metalswarm-backup; test ! -e {HOME}/staging")
