"""Keys with a passphrase, ssh-agent and certificates, with a real sshd and a real agent."""

import subprocess

import pytest

from metalswarm.errors import HostError, HostFault
from metalswarm.project.setup.ssh import choose_key
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.keys import authorized_keys
from metalswarm.ssh.openssh import openssh
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.ssh.loopback_sshd import make_key
from tests.waiting import wait_for

pytestmark = pytest.mark.root


class Keys:
    """A user's key `me`, its encrypted copy `locked`, its certificate, and an agent with seven unrelated keys."""

    def __init__(self, folder, server):
        self.folder, self.server, self.socket = folder, server, str(folder / "agent")
        for name in ("me", "ca", *(f"other{number}" for number in range(7))):
            make_key(folder / name)
        self.shell("cp me locked; cp me plain; ssh-keygen -q -p -N open-sesame -f locked; ssh-add other?")
        self.shell("ssh-keygen -q -s ca -I me -n root -V +1h me.pub")

    def shell(self, command):
        environment = {"SSH_AUTH_SOCK": self.socket, "PATH": "/usr/bin:/bin"}
        subprocess.run(["sh", "-ec", command], cwd=self.folder, env=environment, check=True, capture_output=True)

    def credentials(self, *files, prefix="", **variables):
        text = prefix + "".join((self.folder / name).read_text() for name in files)
        return Credentials.from_config({"metalswarm:ssh-test": text}, {"SSH_AUTH_SOCK": self.socket, **variables})

    def authorise(self, line):
        (self.server.folder / "authorized_keys").write_text(line)

    def logs_in(self, credentials):
        """Log in as an update does, and as `metalswarm ssh` does."""
        with SshPool(credentials) as pool:
            ssh = pool.connect(self.server.access(), deadline=Run().deadline(30), auth_grace=0)
            assert ssh.run(["echo", "in"]).stdout == "in\n"
        with openssh(self.server.access(), credentials, self.server.host_key) as client:
            assert subprocess.check_output([*client, "echo in"], text=True) == "in\n"


@pytest.fixture
def keys(own, tmp_path_factory):
    folder = tmp_path_factory.mktemp("k")
    denying = ["env", "SSH_ASKPASS=/bin/false", "SSH_ASKPASS_REQUIRE=force"]
    with subprocess.Popen([*denying, "ssh-agent", "-D", "-a", folder / "agent"], stdout=subprocess.DEVNULL) as agent:
        try:
            wait_for("the agent listens", (folder / "agent").exists)
            yield Keys(folder, own)
        finally:
            agent.terminate()


@pytest.mark.parametrize("files", [["me.pub"], ["locked"], ["ca.pub", "me.pub"]])
def test_the_agent_signs_for_a_key_that_the_profile_names(keys, files):
    keys.shell("ssh-add plain")
    credentials = keys.credentials(*files)
    keys.authorise("\n".join(authorized_keys(credentials.ssh_login("test"))))
    keys.logs_in(credentials)


@pytest.mark.parametrize("jump", [False, True])
def test_a_denied_confirmation_is_blamed_on_the_agent(keys, jump):
    keys.shell("ssh-add -c plain")
    keys.authorise((keys.folder / "me.pub").read_text())
    access = keys.server.access(jump=keys.server.jump() if jump else None)
    with SshPool(keys.credentials("me.pub")) as pool, pytest.raises(HostError) as refused:
        pool.connect(access, deadline=Run().deadline(30))
    assert refused.value.fault is HostFault.SETUP
    assert "ssh-agent refused to sign" in refused.value.seen
    assert "console" not in refused.value.next_step
    keys.shell("ssh-add plain")
    keys.logs_in(keys.credentials("me.pub"))


def test_a_key_with_its_passphrase_needs_no_agent(keys):
    keys.authorise((keys.folder / "me.pub").read_text())
    keys.logs_in(keys.credentials("locked", SSH_AUTH_SOCK="", METALSWARM_PASSPHRASE_TEST="open-sesame"))


@pytest.mark.parametrize(
    ("added", "files", "prefix"),
    [
        ("other0", ["me", "me-cert.pub"], ""),
        ("plain", ["me-cert.pub"], ""),
        ("me", ["me.pub"], ""),
        ("me", ["ca.pub"], "cert-authority "),
    ],
    ids=["both in the profile", "key in the agent", "certificate in the agent", "only the CA in the profile"],
)
def test_a_host_that_trusts_only_a_ca_accepts_the_certificate(keys, added, files, prefix):
    keys.shell(f"ssh-add {added}")
    keys.authorise("cert-authority " + (keys.folder / "ca.pub").read_text())
    keys.logs_in(keys.credentials(*files, prefix=prefix))


@pytest.mark.parametrize(
    ("file", "variables", "seen", "step"),
    [
        ("me.pub", {}, "the agent holds none of this profile's keys", "ssh-add"),
        ("me.pub", {"SSH_AUTH_SOCK": ""}, "SSH_AUTH_SOCK is not set", "start ssh-agent"),
        ("locked", {"SSH_AUTH_SOCK": "/nowhere"}, "does not answer", "metalswarm:passphrase-test"),
        ("locked", {"METALSWARM_PASSPHRASE_TEST": "wrong-words"}, "cannot be read", "metalswarm:passphrase-test"),
    ],
)
def test_a_missing_key_says_nothing_about_the_host(keys, file, variables, seen, step):
    with pytest.raises(HostError) as refused:
        keys.logs_in(keys.credentials(file, **variables))
    assert refused.value.fault is HostFault.SETUP
    assert seen in refused.value.seen
    assert step in refused.value.next_step
    assert "wrong-words" not in str(refused.value)


def test_setup_stores_a_personal_key_only_if_the_agent_cannot_log_in(keys, monkeypatch):
    monkeypatch.setenv("HOME", str(keys.folder))
    monkeypatch.setenv("SSH_AUTH_SOCK", keys.socket)
    keys.shell("mkdir .ssh; cp plain .ssh/id_ed25519; ssh-add -D; ssh-add other0")
    keys.authorise((keys.folder / "me.pub").read_text())
    hosts = [keys.server.access()]
    assert choose_key(hosts).source.endswith("id_ed25519")
    keys.shell("ssh-add plain")
    assert "PRIVATE" not in choose_key(hosts).text
    keys.shell("cp plain .ssh/metalswarm")
    assert choose_key(hosts).source.endswith(".ssh/metalswarm")
