"""A revoked key on servers whose sudo user got a copy of root's keys. n2 is a running spare."""

import asyncio

import asyncssh
import pytest

from tests.lab.fleets import reinstall_all
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, warnings
from tests.lab.test_volumes_move import SUDO_USER

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/features/ssh_keys",)

HOSTS, USERS = ("n1", "n2"), {"root", "admin"}
LEAVER = asyncssh.generate_private_key("ssh-ed25519")
# sshd would drop all connections from here after a few refused logins.
NO_PENALTIES = "echo PerSourcePenalties no >/etc/ssh/sshd_config.d/tests.conf; systemctl try-reload-or-restart ssh"


def public(key):
    return key.export_public_key().decode().strip()


@pytest.fixture(scope="module")
def stack(pulumi_bin):
    with small_lab(hosts=2) as lab:
        reinstall_all(lab, HOSTS)
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        for host in HOSTS:
            stack.ssh(host, f"echo '{public(LEAVER)}' >>.ssh/authorized_keys{SUDO_USER}{NO_PENALTIES}")
            login = {"user": "admin", "sudo": True}
            stack.inventory["hosts"][host] = {"address": stack.address(host), "bmc": "none", "ssh": login}
        del stack.fleet["clusters"]
        stack.fleet["pools"] = {"servers": {"purpose": "ready", "hosts": ["n1"]}}
        stack.fleet["ssh_keys"] = {"leaver": public(LEAVER), "team": public(asyncssh.read_private_key(lab.ssh_key))}
        stack.up().expect()
        yield stack


def open_accounts(stack, host):
    async def accepts(user):
        options = {"known_hosts": None, "config": None, "agent_path": None}
        try:
            async with asyncssh.connect(stack.address(host), username=user, client_keys=[LEAVER], **options):
                return True
        except asyncssh.PermissionDenied:
            return False

    return {user for user in USERS if asyncio.run(accepts(user))}


def test_a_revoked_key_opens_no_account_not_even_on_a_spare_that_joins_later(stack):
    assert open_accounts(stack, "n1") == USERS
    del stack.fleet["ssh_keys"]["leaver"]
    assert "leaver may stay valid on n2 (in no pool)" in stack.preview().expect().output
    stack.up().expect()
    assert [open_accounts(stack, host) for host in HOSTS] == [set(), USERS]

    stack.refresh().expect()
    said = " ".join(stack.metalswarm("doctor", "n2", "--stack", "dev").stdout.split())
    assert "still authorized: leaver in /home/admin/.ssh/authorized_keys, /root/.ssh/authorized_keys" in said
    stack.fleet["pools"]["servers"]["hosts"] = [*HOSTS]
    assert not warnings(stack.up().expect(), "SSH key")
    assert open_accounts(stack, "n2") == set()
