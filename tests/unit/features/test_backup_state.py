"""Scheduled backups of the cluster's state, with real restic and openssl. Files replace Swarm and Consul."""

import subprocess
import time
from dataclasses import replace

import pytest

from metalswarm.commands.cluster_backup.backup import read_member
from metalswarm.commands.cluster_backup.scheduled import choose_state, read_offers
from metalswarm.features.backups.plan import FEATURE
from metalswarm.features.backups.sealing import StateKeys
from metalswarm.settings.sections.volume_backups import StateRole
from tests.unit.features.test_backup_defaults import fleet_of
from tests.unit.features.test_backup_scripts import PLACE, empty_repository, host  # noqa: F401

KEYS = StateKeys.derive(bytes(32), "blue", StateRole(1, 1, 1))
DOCKER = """docker() { case $* in
    *Nodes*) cat "$here/swarm-age" ;; *namespace=https) echo proxy ;; service*) cat "$here/services" ;;
    *Leader*) cat "$here/leads" ;; *RootDir*) echo "$here" ;; *Cluster.ID*) echo swarm1 ;; *AutoLock*) echo true ;;
    *unlock-key*) echo SWMKEY-1-made-up ;; esac; }
    consul=(snapshot); snapshot() { cat "$here/consul" >"${@: -1}"; }"""


@pytest.fixture
def leader(host):  # noqa: F811
    host.configure(more=DOCKER)
    (host.root / "swarm").mkdir()
    files = {
        "state.secret": KEYS.secret,
        "state.pem": KEYS.pem,
        "leads": "true",
        "swarm-age": "3 0\n",
        "services": "proxy\n",
        "consul": "kv",
        "swarm/wal": "root key",
    }
    for name, text in files.items():
        (host.root / name).write_text(text)
    return host


def offers(leader):
    return [*read_offers(PLACE, leader.run("list", PLACE).splitlines()[0], leader.owner)]


def sealed(leader, offer):
    command = ["bash", leader.root / "backup.sh", "state_file", PLACE, offer.id]
    return [subprocess.check_output([*command, name]) for name in ("content", "signature")]


def test_only_managers_get_the_keys_and_a_rotation_changes_them(tmp_path):
    fleet = fleet_of(tmp_path)
    assert [FEATURE.spec(fleet, name).state for name in ("n1", "n2")] == [StateRole(1, 1, 1), None]
    assert FEATURE.spec(fleet_of(tmp_path, backup={"automatic": False}), "n1").state is None
    rotated = [
        StateKeys.derive(bytes(32), "blue", StateRole(*numbers)) for numbers in ((2, 1, 1), (1, 2, 1), (1, 1, 2))
    ]
    assert len({one.secret for one in (KEYS, *rotated)}) == len({one.pem for one in (KEYS, *rotated)}) == 4


@pytest.mark.integration
def test_the_leader_saves_the_state_once_and_a_worker_can_neither_read_nor_forge_nor_replay_it(leader):
    for _ in range(2):
        leader.run("due")
    (offer,) = offers(leader)
    content, signature = sealed(leader, offer)
    state = choose_state([offer], leader.owner, lambda _: KEYS.open(content, signature))
    assert (state.host, state.consul) == ("n1", b"kv")
    assert read_member(state.raft, "swarm/wal") == b"root key"
    decrypt = f"openssl enc -d -aes-256-ctr -pbkdf2 -md sha256 -iter 1 -pass file:{leader.root}/state.secret"
    plain = subprocess.check_output(decrypt.split(), input=content)
    assert (b"label" in content, b"label" in plain) == (False, True)
    assert b"SWMKEY" not in plain, "a stolen manager's disk must not unlock the swarm"
    assert [path.name for path in (leader.root / "state/cluster").iterdir()] == [".backup"]
    assert KEYS.open(content[:-1] + bytes([content[-1] ^ 1]), signature) is None
    assert choose_state([offer._replace(taken=offer.taken + 1)], leader.owner, lambda _: state) is None
    assert choose_state([offer], leader.owner, lambda _: replace(state, owner="shop/test/blue")) is None


@pytest.mark.integration
def test_a_failure_is_reported_when_it_lasts_and_only_by_the_leader(leader):
    (leader.root / "consul").unlink()
    leader.run("due")
    assert (offers(leader), leader.run("state_error").strip()) == ([], "")
    with (leader.root / "settings").open("a") as settings:
        settings.write("date() { echo $((EPOCHSECONDS + 1000)); }\n")
    leader.run("due")
    assert "consul: No such file" in leader.run("state_error")
    (leader.root / "leads").write_text("false")
    leader.run("due")
    assert leader.run("state_error").strip() == ""


@pytest.mark.integration
@pytest.mark.parametrize(
    ("nodes", "hours", "services", "saved"),
    [(1, 0, "proxy", 0), (2, 0, "proxy", 1), (1, 25, "proxy", 1), (1, 0, "proxy\nweb", 1)],
)
def test_the_empty_swarm_that_awaits_a_restore_gets_no_backup(leader, nodes, hours, services, saved):
    (leader.root / "swarm-age").write_text(f"{nodes} {int(time.time()) - 3600 * hours}\n")
    (leader.root / "services").write_text(services)
    leader.run("due")
    assert len(offers(leader)) == saved


@pytest.mark.integration
def test_a_stopped_timer_is_reported(leader):
    leader.configure(more="systemctl() { [[ $* != *.timer ]]; }")
    assert ".timer is stopped" in leader.run("state_error")


@pytest.mark.integration
def test_files_that_never_rest_are_not_taken_for_a_state(leader):
    with (leader.root / "settings").open("a") as settings:
        settings.write('rsync() { command rsync "$@"; echo entry >>"$here/swarm/wal"; }\n')
    assert "has changed during each of 30 copies" in leader.run("due")
    assert offers(leader) == []
