"""The backups outlast their keepers. The database is on n1, so at first only n2 has them; the tests build on that."""

import pytest

from tests.lab.backups import HOME, REPOSITORY, backup_stack, configure, says
from tests.lab.database import DB, VOLUME, Database
from tests.lab.labs import small_lab
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/backups",)

FILE = f"{HOME}/_data/file"
KEEPER = "metalswarm-backup-keeper"


@pytest.fixture(scope="module")
def stack(pulumi_bin):
    with small_lab() as lab:
        stack = backup_stack(lab, pulumi_bin)
        del stack.fleet["pools"]["n3"]
        stack.fleet["firewall"] = {"admins": [str(lab.spec.mirror_address)]}
        on_manager = {"placement": {"constraints": ["node.role == manager"]}}
        Database(stack).write({"db": {**DB, "image": "busybox:1.37", "deploy": on_manager}})
        configure(stack, to=["n1", "n2"], schedule="weekly")
        stack.up(timeout=1200).expect()
        yield stack


@pytest.fixture(scope="module")
def first(stack):
    """Return the time of the only backup that has the file."""
    stack.ssh("n1", f"echo precious >{FILE}")
    says(stack, "volume backup")
    stack.ssh("n1", f"rm {FILE}")
    assert not stack.ssh("n1", f"ls {REPOSITORY}/snapshots")
    return max(times_on(stack, "n2"))


def times_on(stack, keeper):
    rows = says(stack, f"volume snapshots {VOLUME}").splitlines()
    return {row.split()[1] for row in rows if f" on {keeper}" in row}


def test_a_keeper_is_reinstalled_only_with_a_copy_of_its_backups_and_gets_them_back(stack, first):
    system = stack.ssh("n2", "cat /etc/machine-id")
    stack.fleet["pools"]["n2"]["generation"] = 2
    stack.ssh("n1", f"systemctl stop {KEEPER}")
    assert "limits.drop_backups: [n2]" in stack.up(timeout=1200).expect(ok=False).output
    assert stack.ssh("n2", f"systemctl -q is-active {KEEPER} && cat /etc/machine-id") == system
    stack.ssh("n1", f"systemctl start {KEEPER}")
    stack.up(timeout=1200).expect()
    assert stack.ssh("n2", "cat /etc/machine-id") != system
    assert first in times_on(stack, "n2")
    wait_for(
        "the timer saves to the new repository", lambda: max(times_on(stack, "n2")) > first, seconds=200, interval=15
    )
    says(stack, "status")


def test_a_new_host_replaces_both_keepers_and_restores_the_first_backup(stack, first):
    history = times_on(stack, "n2")
    del stack.fleet["pools"]["n2"]
    firewall = stack.fleet["firewall"] | {"ports": {"8400-8500": [stack.address("n1"), stack.address("n2")]}}
    stack.fleet["pools"]["vault"] = {"purpose": "ready", "hosts": ["n3"], "generation": 1, "firewall": firewall}
    configure(stack, to=["n3"])
    stack.up(timeout=1200).expect()
    assert history <= times_on(stack, "n3")
    says(stack, f"volume restore {VOLUME} --time {first}")
    assert stack.ssh("n1", f"cat {FILE}") == "precious"
    assert not stack.ssh("n1", "find /run -maxdepth 2 -path '/run/metalswarm-backup-*/settings'")


def test_a_url_behind_a_proxy_gets_the_history_and_the_backups_of_the_timer(stack, first):
    """The server is its own proxy: it answers requests for any name, and nothing resolves this one."""
    server = "backups.invalid"
    stack.ssh("n3", "systemd-run -q rclone --config '' serve restic --addr :8401 /srv/backups")
    wait_for("the server listens", lambda: bool(stack.ssh("n3", "ss -Hltn sport 8401")), seconds=60)
    for host in ("n1", "n3"):
        stack.ssh(host, f"echo http_proxy=http://{stack.address('n3')}:8401 >>/etc/environment")
    configure(stack, to=f"rest:http://{server}/")
    stack.up(timeout=1200).expect()
    # If the timer began a run before the update, `start` only waits for that run, which has the former settings.
    stack.ssh("n1", "systemctl start metalswarm-backup")
    stack.ssh("n1", f"systemctl start metalswarm-backup; test -e {HOME}/.backup/saved-{server}")
    assert first in times_on(stack, server)
    says(stack, "status")
