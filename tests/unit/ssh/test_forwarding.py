"""SSH servers that forbid forwarded connections, and those where only the port is closed."""

from base64 import b64encode
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from metalswarm.commands.doctor.examine import observe_host
from metalswarm.consul.connect import leader_api
from metalswarm.consul.spec import HTTPS_PORT, MemberSpec
from metalswarm.context import Context
from metalswarm.docker.config import check_tls
from metalswarm.docker.spec import TLS_PORT
from metalswarm.errors import HostError, HostFault
from metalswarm.pki.authority import Authority
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.forwarding import ForwardingForbidden
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.small_fleet import document, small_fleet
from tests.unit.ssh.loopback_sshd import Sshd

pytestmark = pytest.mark.root

SEED = bytes(range(32))
Serving = Callable[..., Sshd]


@pytest.fixture
def serving(tmp_path: Path) -> Iterator[Serving]:
    """Start servers with options of sshd_config."""
    started: list[Sshd] = []

    def start(*options: str) -> Sshd:
        server = Sshd.make(tmp_path / f"sshd{len(started)}", *options)
        server.start()
        started.append(server)
        return server

    yield start
    for server in started:
        server.stop()


def cluster_of(server: Sshd, folder: Path) -> Context:
    """Make a context whose cluster has one host: the server."""
    ssh = {"port": server.port, "user": "root", "key": "test"}
    wanted = document()
    wanted["pools"]["core"]["hosts"] = ["n1"]
    fleet = small_fleet(folder, wanted, n1={"address": server.address, "ssh": ssh})
    secrets = {
        "metalswarm:ssh-test": (server.folder / "login").read_text(),
        "metalswarm:seed": b64encode(SEED).decode(),
    }
    return Context.open(fleet, Credentials.from_config(secrets, {}), Run(), folder=folder)


@pytest.mark.parametrize("option", ["AllowTcpForwarding no", "DisableForwarding yes", "PermitOpen 127.0.0.1:9"])
def test_a_server_that_forbids_forwarding_is_blamed_at_once(serving: Serving, option: str) -> None:
    server = serving(option)
    with SshPool(server.credentials()) as pool:
        ssh = pool.connect(server.access(), deadline=Run().deadline(60))
        with pytest.raises(ForwardingForbidden, match="sshd forbids forwarding") as caught, ssh.tunnel_port(1):
            pass
    assert "AllowTcpForwarding yes" in caught.value.next_step


def test_consul_and_docker_are_not_blamed_for_it(serving: Serving, tmp_path: Path) -> None:
    server = serving("AllowTcpForwarding no")
    with cluster_of(server, tmp_path) as ctx:
        deadline = ctx.run.deadline(60)
        spec = MemberSpec.asking(ctx.fleet, "blue")
        with pytest.raises(ForwardingForbidden, match=f":{HTTPS_PORT}"), leader_api(ctx, spec, deadline=deadline):
            pass
        ssh = ctx.ssh.connect(ctx.access("n1"), deadline=deadline)
        with pytest.raises(ForwardingForbidden, match=f":{TLS_PORT}"):
            check_tls(ssh, TLS_PORT, authority=Authority.of(SEED, "blue", 1), deadline=deadline)


def test_doctor_reports_a_server_that_forbids_forwarding(serving: Serving, tmp_path: Path) -> None:
    for option, found in (("AllowTcpForwarding no", True), ("AllowTcpForwarding local", False)):
        folder = tmp_path / option[-2:]
        folder.mkdir()
        with cluster_of(serving(option), folder) as ctx:
            seen = observe_host(ctx, ctx.fleet.hosts["n1"])
        assert seen.trouble is None, seen.trouble
        assert ("no-forwarding" in [finding.code for finding in seen.findings]) is found


def test_a_jump_host_that_forbids_forwarding_is_named_at_once(serving: Serving) -> None:
    jump, behind = serving("AllowTcpForwarding no"), serving()
    (jump.folder / "authorized_keys").write_text((behind.folder / "login.pub").read_text())
    with SshPool(behind.credentials()) as pool, pytest.raises(HostError) as caught:
        pool.connect(behind.access(jump=jump.jump()), deadline=Run().deadline(60))
    assert caught.value.fault is HostFault.SETUP, "nothing is known about the host"
    assert "sshd on jump host 127.0.0.1 forbids forwarding" in str(caught.value)
    assert "and reload its SSH server. " in caught.value.next_step
