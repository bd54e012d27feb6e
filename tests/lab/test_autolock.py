"""A swarm with autolock: rolling changes, a restarted manager, recovery and restore."""

import base64

import pytest

from metalswarm.commands.cluster_backup.backup import BackupKind, read_label
from tests.lab import snapshot
from tests.lab.advice import STATUS, Person
from tests.waiting import wait_for

pytestmark = [pytest.mark.root, pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/swarm/membership/autolock.py", "metalswarm/commands/cluster_backup")

stack = snapshot.stack
MANAGERS = ("n1", "n2", "n3")


def is_encrypted(stack, host):
    return "ENCRYPTED" in stack.ssh(host, "cat /var/lib/docker/swarm/certificates/swarm-node.key")


@pytest.fixture(scope="module")
def key(stack):
    stack.ssh("n1", "docker swarm update --autolock=true")
    wait_for("all managers have encrypted their keys", lambda: all(is_encrypted(stack, host) for host in MANAGERS))
    return stack.ssh("n1", "docker swarm unlock-key --quiet")


def test_a_rolling_change_unlocks_each_manager(stack, key):
    stack.fleet["tuning"] = {"logs": {"daemon": {"log-level": "warn"}}}
    stack.fleet["pools"]["core"]["tuning"] = "logs"
    stack.up().expect()
    for host in MANAGERS:
        assert stack.ssh(host, "docker info --format '{{.Swarm.LocalNodeState}}'") == "active"
    assert key not in "".join(stack.said) + stack.project.state_text()


def test_a_restarted_manager_is_named_and_unlocked(stack, key):
    person = Person(stack)
    stack.ssh("n2", "systemctl restart docker")
    person.cure(STATUS, steps=1)
    assert "n2: swarm: the manager has restarted and is locked (autolock)" in "".join(stack.said)


def test_recovery_asks_for_the_key_and_a_backup_has_it(stack, key):
    page = {"Name": "page", "Data": base64.b64encode(b"hello").decode()}
    stack.docker("/configs/create", method="POST", json=page)
    files = [stack.project.folder / name for name in stack.metalswarm("backup", "blue").stdout.split()]
    ((file, label),) = [(each, label) for each in files if (label := read_label(each.read_bytes())).swarm]
    assert label.kind is BackupKind.SWARM
    last = label.host
    for host in MANAGERS:
        if host != last:
            stack.lab.host(host).kill()

    def continues():
        assert stack.ssh(last, "docker config ls --format '{{.Name}}'") == "page"
        assert stack.ssh(last, "docker swarm unlock-key --quiet") == key
        wait_for("the manager has encrypted its key again", lambda: is_encrypted(stack, last))

    stack.ssh(last, "systemctl restart docker")
    wrong = Person(stack, typed="SWMKEY-1-wrong\n").run("metalswarm recover blue --yes")
    assert "the unlock key does not decrypt" in wrong.stdout
    done = Person(stack, typed=f"{key}\n").run("metalswarm recover blue --yes")
    assert done.returncode == 0, done.stdout
    continues()

    stack.ssh(last, "docker swarm leave --force")
    restored = stack.metalswarm("restore", "blue", str(file), "--yes", timeout=300)
    assert restored.returncode == 0, restored.stderr
    continues()
    stack.ssh(last, f"systemctl restart docker; echo {key} | docker swarm unlock")
    continues()
