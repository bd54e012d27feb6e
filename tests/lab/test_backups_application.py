"""Backups of a Docker stack with every kind of mount, on n1 and n2. The tests build on each other."""

import json
import re
import subprocess

import pytest
import yaml

from tests.lab.backups import LOCKED, configure, says
from tests.lab.database import IDLE, database_stack
from tests.lab.stack import IMAGE
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/backups", "metalswarm/volumes", "metalswarm/cli/volume_backups.py")

PIN, DECLARING = "shop_wiki.pinned", "declares-volume:1"
# This is n2 while it lives, and then n1.
NOT_N3 = {"placement": {"constraints": ["node.hostname != n3"]}}
ON_N1 = {"placement": {"constraints": ["node.hostname == n1"]}}
ON_N2 = {"placement": {"constraints": ["node.hostname == n2"]}}
UNPINNED = {"metalswarm.pinned": "false"}
# Without a pause, a backup of this directory fails.
WRITES = ["/bin/busybox", "sh", "-c", "while :; do echo row >>/data/rows; busybox sleep 0.05; done"]
SERVICES = {
    "db": {**IDLE, "volumes": ["data:/data", "/var/tmp:/scratch"], "deploy": {**NOT_N3, "labels": UNPINNED}},
    "wiki": {
        **IDLE,
        "command": WRITES,
        "volumes": ["/srv/my wiki:/data", "/srv/wiki.conf:/conf", "media:/media"],
        "deploy": {**NOT_N3, "labels": {"metalswarm.pinned": "true"}},
    },
    "pg": {**IDLE, "image": DECLARING, "volumes": ["pg:/data"], "deploy": ON_N1},
}
VOLUMES = {"data": {}, "pg": {}, "media": {"driver_opts": {"type": "none", "o": "bind", "device": "/srv/media"}}}
FILES = [("db", "/data/file"), ("wiki", "/data/file"), ("wiki", "/conf"), ("wiki", "/media/file"), ("pg", "/data/file")]
FILES += [("pg", "/data/pgdata/file")]


def push_image_with_volume(stack):
    """Like the image of PostgreSQL 17, it declares a volume below the directory that users mount."""
    stack.ssh("n1", f"docker commit --change 'VOLUME /data/pgdata' $(docker create {IMAGE} none) {DECLARING}")
    archive = stack.lab.spec.directory / "declaring.tar"
    archive.write_bytes(subprocess.check_output([*stack._ssh_command("n1"), f"docker save {DECLARING}"]))
    says(stack, f"image push {archive}")


@pytest.fixture(scope="module")
def db():
    with database_stack() as db:
        push_image_with_volume(db.stack)
        db.stack.ssh("n2", "install -d -o 77 -m 750 '/srv/my wiki' /srv/media; touch /srv/wiki.conf")
        # Without this constraint, all new volumes of the stack would join that of `pg` on n1.
        db.write({**SERVICES, "db": {**SERVICES["db"], "deploy": ON_N2}}, VOLUMES)
        configure(db.stack, to=["n1", "n3"], schedule="weekly")
        db.stack.up(timeout=1200).expect()
        db.write(SERVICES, VOLUMES)
        db.stack.up().expect()
        assert [db.host(f"shop_{service}") for service in ("db", "wiki", "pg")] == ["n2", "n2", "n1"]
        yield db


def in_container(db, service, script):
    command = f"docker exec $(docker ps -qf name=shop_{service}) /bin/busybox sh -c '{script}'"
    return db.stack.ssh(db.host(f"shop_{service}"), f"{LOCKED} {command}")


def write(db, text):
    for service, path in FILES:
        in_container(db, service, f"echo {text} >{path}")


def contents(db):
    return {in_container(db, service, f"busybox cat {path}") for service, path in FILES}


def last_backups(db):
    return dict(line.split()[:2] for line in says(db.stack, "volume snapshots").splitlines()[1:])


def test_a_volume_of_the_image_inside_a_named_one_is_backed_up_and_gaps_are_named(db):
    update = "".join(db.stack.said)
    for output in (says(db.stack, "status"), update):
        assert "no backup of bind mount /var/tmp of service shop_db" in output
        assert not re.search("no backup of [^:]* service shop_(wiki|pg)", output)


def test_the_volumes_of_a_stack_on_one_host_have_one_time(db):
    write(db, "saved")
    says(db.stack, "volume backup")
    times = last_backups(db)
    assert times[PIN] == times["shop_data"]


def test_a_restore_beside_the_live_data_stops_nothing(db):
    write(db, "later")
    task = db.task()
    (name,) = re.findall(r"new volume (\S+)", says(db.stack, "volume restore shop_data --time latest --beside"))
    assert db.stack.ssh("n2", f"docker run --rm -v {name}:/old {IMAGE} /bin/busybox cat /old/file") == "saved"
    assert (contents(db), db.task()) == ({"later"}, task)


def test_a_stack_on_two_hosts_is_restored_to_one_time_and_back(db):
    says(db.stack, f"volume restore shop --time {max(last_backups(db).values())}")
    assert contents(db) == {"saved"}
    says(db.stack, "volume restore shop --undo")
    assert contents(db) == {"later"}


def test_pinned_directories_return_on_another_host_after_theirs_has_died(db):
    stack = db.stack
    says(stack, "volume backup")
    stack.lab.host("n2").kill()
    wait_for(
        "heal offers the backup",
        lambda: f"{PIN}: will be restored" in stack.metalswarm("heal", "n2", "--stack", "dev", timeout=400).stdout,
        seconds=180,
    )
    stack.fleet = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text())["config"]["metalswarm:fleet"]
    configure(stack, exclude=["/var/tmp"])
    stack.up(timeout=1200).expect()
    assert contents(db) == {"later"}
    assert stack.ssh("n1", "stat -c '%u %a' '/srv/my wiki'") == "77 750"
    (backups,) = json.loads(says(stack, "status --json"))["backups"]
    assert backups["no_backup"] == []
