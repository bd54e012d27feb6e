"""Logins as providers deliver them: root only names another user, or its password has expired."""

import shlex
from dataclasses import replace

import pytest

from metalswarm.errors import HostError
from metalswarm.project.setup import ssh as setup
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.ssh.loopback_sshd import Sshd

pytestmark = pytest.mark.root

# The options that cloud-init gives root's key, without its wait of 10 seconds.
DISABLED = (
    "no-port-forwarding,no-agent-forwarding,no-X11-forwarding,"
    r"""command="echo 'Please login as the user \"{user}\" rather than the user \"root\".';echo;exit 142" """
)


def disable_root(server: Sshd, user: str) -> None:
    keys = server.folder / "authorized_keys"
    keys.write_text(DISABLED.format(user=user) + keys.read_text())


def error_of(server: Sshd) -> HostError:
    with SshPool(server.credentials()) as pool, pytest.raises(HostError) as caught:
        pool.connect(server.access(), deadline=Run().deadline(60)).run(["true"])
    return caught.value


def test_a_disabled_root_login_leads_to_the_user_that_the_host_names(own: Sshd) -> None:
    disable_root(own, "ubuntu")
    error = error_of(own)
    assert "status 142; Please login as the user" in error.seen
    assert error.next_step == "set `hosts.h1.ssh.user: ubuntu` in the inventory"


def test_a_host_without_a_default_user_gets_no_invented_one(own: Sshd) -> None:
    disable_root(own, "NONE")
    assert "NONE" not in error_of(own).next_step


def test_init_advises_the_argument_with_that_user(own: Sshd, monkeypatch: pytest.MonkeyPatch) -> None:
    disable_root(own, "ubuntu")
    monkeypatch.setenv("METALSWARM_SSH_DEFAULT_FILE", str(own.folder / "login"))
    access = setup.Access
    monkeypatch.setattr(setup, "Access", lambda *given, **named: replace(access(*given, **named), port=own.port))
    with pytest.raises(HostError) as caught:
        setup.name_hosts(["root@127.0.0.1"])
    assert caught.value.next_step == "run the same command with `ubuntu@127.0.0.1` instead of root@127.0.0.1"


def test_an_expired_password_is_shown_with_the_login_that_changes_it(own: Sshd) -> None:
    shadow = own.folder / "shadow"
    shadow.write_text("root:*:0:0:99999:7:::\n")  # the last change on day 0 demands a new password
    own.stop()
    with_shadow = f'mount --bind {shlex.quote(str(shadow))} /etc/shadow && exec "$@" -o UsePAM=yes'
    own.wrapper = ["unshare", "--mount", "sh", "-c", with_shadow, "sh"]
    own.start()
    error = error_of(own)
    assert "the password of 'root' has expired" in error.what
    assert "Your password has expired" in error.seen
    assert error.next_step.startswith(f"log in once with `ssh -p {own.port} root@127.0.0.1`, and set a new password")
