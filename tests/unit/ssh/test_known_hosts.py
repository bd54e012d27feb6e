"""The first contact agrees with the user's known_hosts, against a real sshd and OpenSSH's own files."""

import subprocess
from pathlib import Path

import pytest
import yaml

from metalswarm.context import Context
from metalswarm.errors import HostFault
from metalswarm.machine.observe import observe_marker
from metalswarm.machine.plan import MissingMarker
from metalswarm.project.setup.ssh import choose_key
from metalswarm.project.setup.steps import record_host_keys
from metalswarm.settings.load import load_fleet
from metalswarm.ssh.known_hosts import Contradiction
from metalswarm.ssh.pool import SshPool
from metalswarm.stored.host_records import HostRecords
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet
from tests.unit.ssh.loopback_sshd import Sshd, make_key

pytestmark = pytest.mark.root


@pytest.fixture
def known_hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    return tmp_path / ".ssh" / "known_hosts"


@pytest.fixture
def other(tmp_path: Path) -> str:
    return make_key(tmp_path / "other")


def entry(server: Sshd, key: str) -> str:
    return f"[127.0.0.1]:{server.port} {key}\n"


def first_key(server: Sshd, **access: object) -> str:
    with SshPool(server.credentials()) as pool:
        return pool.connect(server.access(**access), deadline=Run().deadline(60)).host_key


@pytest.mark.parametrize("hashed", [False, True])
def test_a_contradicting_key_is_refused_until_the_advice_is_followed(sshd, known_hosts, other, hashed):
    known_hosts.write_text(entry(sshd, other))
    if hashed:
        subprocess.run(["ssh-keygen", "-q", "-H", "-f", known_hosts], check=True, capture_output=True)
    with pytest.raises(Contradiction, match="nothing was sent") as caught:
        first_key(sshd)
    assert caught.value.fault is HostFault.HOST_KEY
    subprocess.run(["sh", "-c", caught.value.next_step.split("`")[1]], check=True, capture_output=True)
    assert first_key(sshd) == sshd.host_key


def test_a_damaged_line_hides_no_entry(sshd, known_hosts, other):
    known_hosts.write_text(f"damaged\n|1|no-hash {other}\n{entry(sshd, other)}")
    with pytest.raises(Contradiction):
        first_key(sshd)


def test_the_host_is_asked_for_the_type_of_key_that_is_listed(sshd, known_hosts, tmp_path):
    known_hosts.write_text(entry(sshd, sshd.public("ecdsa")))
    assert first_key(sshd) == sshd.public("ecdsa")
    known_hosts.write_text(entry(sshd, make_key(tmp_path / "rsa", "rsa")))
    with pytest.raises(Contradiction):
        first_key(sshd)


def test_entries_of_other_ports_do_not_count(sshd, known_hosts, other):
    known_hosts.write_text(f"127.0.0.1 {other}\n[127.0.0.1]:1 {other}\n")
    assert first_key(sshd) == sshd.host_key


def test_a_revoked_key_is_refused(sshd, known_hosts):
    known_hosts.write_text(f"@revoked * {sshd.host_key}\n")
    with pytest.raises(Contradiction, match="revoked"):
        first_key(sshd)


def test_the_inventory_takes_precedence(sshd, known_hosts, other):
    known_hosts.write_text(entry(sshd, other))
    assert first_key(sshd, host_key=sshd.host_key) == sshd.host_key


def test_a_host_behind_a_jump_host_is_checked(sshd, known_hosts, other):
    known_hosts.write_text(entry(sshd, other))
    with pytest.raises(Contradiction) as caught:
        first_key(sshd, jump=sshd.jump())
    assert caught.value.host == "h1"


def test_a_system_that_the_stack_installs_may_have_a_new_key(sshd, known_hosts, other, tmp_path):
    known_hosts.write_text(entry(sshd, other))
    records = HostRecords(tmp_path / "records")
    with Context.open(small_fleet(tmp_path), sshd.credentials(), Run(), folder=tmp_path, knows=records.knows) as ctx:
        with pytest.raises(Contradiction):
            observe_marker(ctx, sshd.access())
        records.note_boot("h1", "g1", installing=True)
        assert observe_marker(ctx, sshd.access()) is MissingMarker.ABSENT
        assert ctx.ssh.host_keys() == {("127.0.0.1", sshd.port): sshd.host_key}


def test_init_writes_the_keys_that_it_has_seen_into_the_inventory(sshd, known_hosts, tmp_path, monkeypatch):
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    make_key(known_hosts.with_name("id_rsa"))
    known_hosts.with_name("id_ed25519").write_text((sshd.folder / "login").read_text())
    hosts = {
        "h1": {"address": "192.0.2.1", "bmc": "none", "ssh": {"address": "localhost", "port": sshd.port}},
        "h2": {"address": "192.0.2.2", "bmc": "none"},
    }
    (tmp_path / "hosts.yaml").write_text(yaml.safe_dump({"hosts": hosts}))
    document = {"inventory": ["hosts.yaml"], "pools": {"all": {"purpose": "ready", "hosts": [*hosts]}}}
    fleet = load_fleet(document, root=tmp_path, owner="shop/dev")
    seen = choose_key([fleet.hosts["h1"].access]).host_keys
    said = [*record_host_keys(fleet, seen, tmp_path, ["hosts.yaml"])]
    assert said == ["stored the SSH host keys of h1 in hosts.yaml"]
    again = load_fleet(document, root=tmp_path, owner="shop/dev")
    assert [host.access.host_key for host in again.hosts.values()] == [sshd.host_key, None]
