"""Moves of a volume between real hosts, also those that fail or are killed."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.lab.database import DATA, DB, THREE_HOSTS, VOLUME, Database, placed
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp, unlock

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.story]
COVERS = ("metalswarm/volumes",)

SUDO_USER = """
! id admin || exit 0
useradd -m -s /bin/bash -p '*' admin; cp -r /root/.ssh /home/admin; chown -R admin /home/admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
"""


@pytest.fixture(scope="module")
def db() -> Iterator[Database]:
    with small_lab(modern=["n3"]) as lab:
        db = Database(THREE_HOSTS.build(lab))
        # Moves go both ways, so each end is tested with root and with sudo.
        db.stack.ssh("n3", SUDO_USER)
        entry = db.stack.inventory["hosts"]["n3"]
        entry["ssh"] = {**entry.get("ssh", {}), "user": "admin", "sudo": True}
        db.write({"db": DB})
        db.stack.up().expect()
        yield db


FILES = """
mkdir -m 2750 own; echo secret >own/file; chown -R 70:4711 own .; chmod 4640 own/file; chmod 750 .
ln own/file own/hard; ln -s /etc/passwd own/soft; mkfifo own/pipe; echo odd >'own/#a b'
truncate -s 200M own/sparse; echo end >>own/sparse; setfattr -n user.colour -v blue own/file
"""
DESCRIBE = """
stat -c '%a %u:%g' .; stat -c '%N %F %a %u:%g %h %y' own own/*; cksum own/file own/sparse; getfattr -d own/file
du -m own/sparse
"""


def send_away(db: Database) -> tuple[str, str]:
    """Edit the placement, and return source and target. Swarm would not restart this service by itself."""
    source = db.host()
    target = "n3" if source == "n2" else "n2"
    db.write(placed(f"node.hostname == {target}", mode="replicated", restart_policy={"condition": "none"}))
    return source, target


def usable(db: Database) -> list[str]:
    return [host for host in ("n2", "n3") if db.stack.ssh(host, f"ls {DATA}", check=False)]


def leftovers(db: Database) -> str:
    look = (
        "grep -s metalswarm-move {/root,/home/admin}/.ssh/authorized_keys /etc/ssh/keys/*; ls -d /run/metalswarm-move; "
        "pgrep -x rsync; pgrep -x ssh"
    )
    return "".join(db.stack.ssh(host, look, check=False) for host in ("n2", "n3"))


CENTRAL_KEYS = """
for user in root admin; do install -D -m 644 /root/.ssh/authorized_keys /etc/ssh/keys/$user; done
seq -f 'notice, line %g' 6 >/etc/issue.net
printf 'AuthorizedKeysFile /etc/ssh/keys/%%u\\nBanner /etc/issue.net\\n' >/etc/ssh/sshd_config.d/0.conf
sshd -T | grep /etc/ssh/keys/
systemctl reload ssh
"""


@contextmanager
def one_login_to_a_strict_source(db: Database, source: str, target: str) -> Iterator[None]:
    """Give the source the rules of `ufw limit ssh`, a greeting, a banner and central keys. The last two stay."""
    start_up = "/home/admin/.bashrc" if source == "n3" else "/root/.bashrc"
    # Only for the target, because each command of this test is a login too.
    new = f"INPUT -s {db.stack.address(target)} -p tcp --dport 22 -m conntrack --ctstate NEW -m recent"
    rules = f"iptables $do {new} --set; iptables $do {new} --update --seconds 30 --hitcount 6 -j REJECT"
    db.stack.ssh(source, f"set -e; do=-A; {rules}; sed -i '1i echo Welcome' {start_up}{CENTRAL_KEYS}")
    try:
        yield
    finally:
        counters = db.stack.ssh(source, f"set -e; sed -i 1d {start_up}; iptables -nvxL INPUT; do=-D; {rules}")
    assert [line.split()[0] for line in counters.splitlines() if "recent:" in line] == ["1", "0"], counters


def test_the_volume_follows_the_placement_with_all_attributes(db: Database) -> None:
    stack, (source, target) = db.stack, send_away(db)
    for host in (source, target):
        stack.ssh(host, "apt-get install --yes attr")
    before = stack.ssh(source, f"set -e; cd {DATA}; rm -rf own{FILES}{DESCRIBE}")
    assert f"volume {VOLUME} of service shop_db will move from {source} to {target}" in stack.preview().expect().output
    with db.keeping_rows(), one_login_to_a_strict_source(db, source, target):
        stack.up().expect()
    assert stack.ssh(target, f"cd {DATA}{DESCRIBE}") == before
    assert usable(db) == [db.host()] == [target]
    assert [(one["hosts"], one["stale"]) for one in db.volumes()] == [([target], [source])]
    assert not leftovers(db)
    stale = f"docker run --rm -v {VOLUME}:/data {DB['image']} /bin/busybox true || echo refused"
    assert stack.ssh(source, stale) == "refused"


@pytest.mark.parametrize("moment", ["copying volume", "services stopped", "verified the copy"])
def test_the_next_update_continues_a_killed_move(db: Database, moment: str) -> None:
    with db.keeping_rows():
        _, target = send_away(db)
        running = RunningUp(db.stack)
        try:
            running.until(moment)
            running.kill()
        finally:
            running.end()
        current = json.loads(db.stack.docker("/swarm")["Spec"]["Labels"][f"metalswarm.volume.{VOLUME}"])["host"]
        nodes = db.stack.swarm_nodes()
        assert {name for name, node in nodes.items() if VOLUME in str(node["labels"])} <= {current}
        assert len(usable(db)) <= 1
        unlock(db.stack)
        db.stack.up().expect()
    assert usable(db) == [db.host()] == [target]
    assert not leftovers(db)


@pytest.mark.job("failures")
def test_a_copy_that_differs_is_not_used_and_the_service_returns(db: Database) -> None:
    with db.keeping_rows():
        source, _ = send_away(db)
        db.stack.ssh(source, f"systemd-run --unit writer sh -c 'while sleep 0.02; do echo >>{DATA}/noise; done'")
        said = db.stack.up().output
        db.stack.ssh(source, "systemctl stop writer")
        assert f"the copy of volume {VOLUME} differs" in said
        db.await_running()
    assert usable(db) == [db.host()] == [source]
    assert not leftovers(db)


@pytest.mark.job("failures")
def test_an_interrupted_move_starts_the_service_again(db: Database) -> None:
    with db.keeping_rows():
        source, _ = send_away(db)
        running = RunningUp(db.stack)
        try:
            running.until("no container writes")
            running.interrupt(seconds=60)
        finally:
            running.end()
        db.await_running()
    assert usable(db) == [db.host()] == [source]
    assert not leftovers(db)


@pytest.mark.job("failures")
def test_a_record_from_an_older_backup_does_not_bring_back_the_stale_copy(db: Database) -> None:
    stack, current = db.stack, db.host()
    stale = "n3" if current == "n2" else "n2"
    with db.keeping_rows():
        swarm = stack.docker("/swarm")
        older = {"host": stale, "node": stack.swarm_nodes()[stale]["id"]}
        swarm["Spec"]["Labels"][f"metalswarm.volume.{VOLUME}"] = json.dumps(older)
        stack.docker("/swarm/update", method="POST", params={"version": swarm["Version"]["Index"]}, json=swarm["Spec"])
        db.write({"db": DB})
        assert [one["state"] for one in db.volumes()] == ["missing"]
        assert "is bound to its current copy again" in stack.preview("--refresh").expect().output
        stack.up().expect()
    assert db.host() == current


@pytest.mark.job("failures")
def test_a_target_without_space_is_refused_while_the_service_runs(db: Database) -> None:
    task, (source, target) = db.task(), send_away(db)
    db.stack.ssh(source, f"head -c 8M /dev/urandom >{DATA}/large")
    small = (
        f"docker container prune -f; docker volume rm {VOLUME} && mount -t tmpfs -o size=4M x /var/lib/docker/volumes"
    )
    db.stack.ssh(target, small)
    said = db.stack.up().output
    db.stack.ssh(target, "umount /var/lib/docker/volumes")
    assert f"cannot move from {source}: {target} has 4" in said
    assert db.task() == task
