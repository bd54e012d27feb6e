"""Hosts that limit sessions, ban clients, drop packets or answer slowly."""

import socket
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.commands.doctor.examine import observe_host
from metalswarm.commands.status.next_step import choose_next_step
from metalswarm.commands.status.observe import observe_fleet
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.firewall import silence
from metalswarm.host.ready import make_ready, observe_ready
from metalswarm.host.spec import ReadySpec
from metalswarm.machine.fencing import answers_ssh
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.small_fleet import OWNER, document, small_fleet
from tests.unit.ssh.loopback_sshd import SSHD, Sshd, need_sshd

pytestmark = pytest.mark.integration


@pytest.fixture
def start(tmp_path, request, monkeypatch):
    need_sshd()
    monkeypatch.setattr("metalswarm.ssh.connection._REFUSED_SECONDS", 0)

    def start(*options):
        server = Sshd.make(tmp_path / "sshd", *options)
        if b"persourcepenalties" in Path(SSHD).read_bytes():  # OpenSSH 9.8 and later would ban the test
            server.options.append("PerSourcePenalties no")
        request.addfinalizer(server.stop)
        server.start()
        return server

    return start


def context(root, server, *, user="root", **keys):
    """Return that of a cluster whose only host is the server."""
    wanted = document() | {"pools": {"core": {"cluster": "blue", "hosts": ["n1"]}}} | keys
    wanted["clusters"]["blue"]["floating"] = {"address": "10.0.0.100"}
    login = {"address": server.address, "port": server.port, "user": user, "key": "test"}
    fleet = small_fleet(root, wanted, n1={"ssh": login, "bmc": "none", "host_key": server.host_key})
    return Context.open(fleet, server.credentials(), Run(), folder=root)


def refused_logins(server):
    return (server.folder / "log").read_text().count("Invalid user")


@pytest.mark.parametrize("most", [1, 2])
def test_commands_run_while_tunnels_hold_all_sessions(start, most):
    server = start(f"MaxSessions {most}")
    with SshPool(server.credentials()) as pool, ExitStack() as stack:
        ssh = pool.connect(server.access(), deadline=Run().deadline(60))
        path = stack.enter_context(ssh.tunnel_command(["cat"]))
        for _ in range(3):
            client = stack.enter_context(socket.socket(socket.AF_UNIX))
            client.settimeout(60)
            client.connect(str(path))
            client.sendall(b"x")
            assert client.recv(1) == b"x"
        assert [ssh.run(["echo", "hello"]).stdout for _ in range(20)] == ["hello\n"] * 20
        assert server.connections() < 10, "further connections are reused"


def test_a_server_without_sessions_is_named(start):
    server = start("MaxSessions 0")
    with SshPool(server.credentials()) as pool, pytest.raises(HostError, match="set MaxSessions"):
        pool.connect(server.access(), deadline=Run().deadline(60)).run(["true"])


@pytest.mark.parametrize(("generation", "logins"), [(0, {1}), (1, {2, 3, 4})], ids=["running", "just installed"])
def test_a_wrong_user_stays_below_the_limit_of_fail2ban(start, tmp_path, monkeypatch, generation, logins):
    monkeypatch.setattr("metalswarm.host.ready._AUTH_GRACE", 6)
    server = start()
    with context(tmp_path, server, user="misspelt") as ctx:
        with pytest.raises(HostError, match="refuses the SSH key"):
            make_ready(ctx, ctx.access("n1"), replace(ReadySpec.of(ctx.fleet, "n1"), generation=generation))
        assert refused_logins(server) in logins
        assert {observe_ready(ctx, ctx.access("n1"), owner=OWNER).condition for _ in range(8)} == {"refused"}
    assert refused_logins(server) < 5


def test_the_refusal_stays_the_cause_after_a_ban(start, tmp_path):
    server = start()
    with context(tmp_path, server, user="misspelt") as ctx:
        observe_ready(ctx, ctx.access("n1"), owner=OWNER)
        server.stop()
        status = observe_ready(ctx, ctx.access("n1"), owner=OWNER, timeout=1)
    assert "after a refused login" in status.cause
    assert status.next_step.startswith("check `hosts.n1.ssh`")


def test_an_evicted_host_that_refuses_the_key_is_known_to_run(start, tmp_path):
    with context(tmp_path, start(), user="misspelt") as ctx:
        assert answers_ssh(ctx, "n1")


def test_a_slow_login_is_not_taken_for_a_dead_host(start, tmp_path):
    server = start("AuthorizedKeysCommand /bin/sleep 60", "AuthorizedKeysCommandUser nobody")
    (server.folder / "authorized_keys").write_text("")
    with context(tmp_path, server) as ctx:
        status = observe_ready(ctx, ctx.access("n1"), owner=OWNER)
    assert "the login is slow" in status.next_step
    assert not status.asked


def test_a_workstation_outside_admins_is_not_told_to_power_cycle_hosts(start, tmp_path, monkeypatch):
    server = start()
    server.freeze()  # as silent as behind a firewall
    with context(tmp_path, server, firewall={"admins": ["10.77.9.0/24"]}) as ctx:
        admitted = silence.suspect(ctx.fleet, ctx.access("n1"), ())
        assert ("has 127.0.0.1" in admitted.advice, admitted.is_likely) == (True, False)
        monkeypatch.setattr(silence, "_local_address", lambda _: "10.77.8.5")
        assert silence.suspect(ctx.fleet, ctx.access("n1"), ["n1"]) is None, "the same rules have admitted it"
        doctor, status = observe_host(ctx, ctx.fleet.hosts["n1"], timeout=1), observe_fleet(ctx)
    for advice in (doctor.trouble.next_step, str(choose_next_step(status))):
        assert advice.startswith("check `firewall.admins`: it has 10.77.9.0/24, and this workstation has 10.77.8.5")
        assert "nft delete table inet metalswarm" in advice
        assert "cycle" not in advice
    assert "floating address 10.0.0.100 is unknown" in str(status.problems)
