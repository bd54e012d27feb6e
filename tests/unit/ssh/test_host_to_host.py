"""Copies of volumes and images between two real SSH servers, with real rsync. Scripts replace systemd and Docker."""

import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from metalswarm.commands.doctor.examine import observe_host
from metalswarm.docker.image_copy import copy_images
from metalswarm.errors import HostError
from metalswarm.ssh.key_file import NoKeyFile, find_key_file
from metalswarm.ssh.temporary_key import TemporaryKey
from metalswarm.volumes.stock.transfer import Paths, Transfer, end_transfer
from tests.unit.ssh.loopback_sshd import Sshd, need_sshd
from tests.unit.ssh.test_forwarding import cluster_of
from tests.waiting import wait_for

pytestmark = pytest.mark.root

PROGRAMS = {
    "systemctl": "",
    "systemd-run": 'shift 4; exec "$@"',
    "docker": 'case $4 in save) cat "$HOME/data/$6" ;; load) cat >>"$HOME/data/loaded" ;; *) exit 1 ;; esac',
}
MOUNTS = """
cd "$0"; mount --bind run /run; mount --bind bin /usr/local/bin; mount --bind sshd_config /etc/ssh/sshd_config
mount --bind home /root; exec "$@"
"""
GREETING = "seq -f 'Welcome %g' 6 >&2; printf 'Welcome\\nto this server'"


class Host:
    """A server with a banner, a greeting, keys outside the home directory, and its own /run and /root."""

    def __init__(self, folder):
        self.folder, self.data, self.keys = folder, folder / "data", folder / "authorized_keys"
        self.server = Sshd.make(folder, f"Banner {folder}/banner")
        self.server.wrapper = ["unshare", "--mount", "sh", "-ec", MOUNTS, str(folder)]
        for name in ("run/sshd", "bin", "home/.ssh", "data"):
            (folder / name).mkdir(0o755, parents=True)
        for name, text in PROGRAMS.items():
            (folder / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (folder / "bin" / name).chmod(0o755)
        assert shutil.which("rsync"), "rsync is not installed; `make test-integration` does that as root"
        shutil.copy(shutil.which("rsync"), folder / "bin")
        (folder / "banner").write_text("notice\n" * 6)
        (folder / ".bashrc").write_text(GREETING)

    def stop_listening(self):
        """Refuse new connections, and keep the open ones."""
        self.server.process.terminate()
        self.server.process.wait()
        self.server.process = None

    def configure(self, *options):
        self.stop_listening()
        self.server.options += options
        self.server.start()

    def leftovers(self):
        files = [*self.folder.glob("run/metalswarm-move"), *self.folder.glob("run/metalswarm-image/*")]
        return files + [line for line in self.keys.read_text().splitlines() if line.startswith("restrict")]


@pytest.fixture
def hosts(tmp_path):
    need_sshd()
    both = source, target = Host(tmp_path / "n1"), Host(tmp_path / "n2")
    shutil.copy(source.keys, target.keys)
    (source.data / "rows").write_text("1\n")
    try:
        with cluster_of(source.server, tmp_path) as ctx:
            for host in both:
                host.server.start()
                access = replace(host.server.access(), host=host.folder.name)
                host.ctx, host.ssh = ctx, ctx.ssh.connect(access, deadline=ctx.run.deadline(60))
            yield both
            for host in both:
                end_transfer(host.ssh)
            assert source.leftovers() == target.leftovers() == []
    finally:
        for host in both:
            host.server.stop()


def opened(source, target):
    transfer = Transfer(source.ctx, source.ssh, target.ssh, {"db": Paths(str(source.data), str(target.data))})
    transfer.open()
    return transfer


def copy_image(source, target, name="rows"):
    copy_images(source.ssh, target.ssh, [name], seconds=120)


def test_a_move_logs_in_once_before_it_copies_and_logs_out_at_its_end(hosts):
    source, target = hosts
    (source.data / "large").write_bytes(os.urandom(20_000_000))
    keys, logins = source.keys.read_text(), source.server.connections()
    transfer = opened(*hosts)
    source.stop_listening()
    transfer.copy_live()
    (source.data / "rows").write_text("2\n")
    transfer.copy_rest()
    assert (target.data / "rows").read_text() == "2\n"
    assert (target.data / "large").read_bytes() == (source.data / "large").read_bytes()
    assert source.server.connections() == logins + 1
    for host in hosts:
        end_transfer(host.ssh)
    assert source.keys.read_text() == keys
    wait_for("the target has logged out", lambda: "Disconnected from user" in (source.folder / "log").read_text())


def test_a_connection_that_is_lost_after_the_live_copy_is_open_again_before_the_services_stop(hosts):
    source, target = hosts
    transfer, sync = opened(*hosts), target.folder / "bin/sync"
    sync.write_text('#!/bin/sh\nrm "$0"; ssh -S /run/metalswarm-move/control -O stop source\n')
    sync.chmod(0o755)
    logins = source.server.connections()
    transfer.copy_live()
    assert source.server.connections() == logins + 1
    source.stop_listening()
    transfer.copy_rest()


def test_an_image_is_copied_from_the_inner_address_and_port_of_a_host_behind_nat(hosts):
    source, target = hosts
    source.ssh.access = replace(source.ssh.access, ssh_address="127.0.0.9", port=9)
    copy_image(source, target)
    assert (target.data / "loaded").read_text() == "1\n"


def test_the_greeting_does_not_hide_why_a_copy_failed(hosts):
    source, target = hosts
    with pytest.raises(HostError, match="absent: No such file") as image:
        copy_image(*hosts, "absent")
    (source.data / "large").write_bytes(os.urandom(20_000_000))
    target.ssh.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", str(target.data)])
    with pytest.raises(HostError, match="No space left") as volume:
        opened(*hosts).copy_live()
    assert "Welcome" not in f"{image.value}{volume.value}"


@pytest.mark.parametrize(
    ("fault", "seen", "step"),
    [
        (lambda host: host.configure("DenyUsers root"), "Permission denied (publickey", "let sshd on n1 accept"),
        (lambda host: host.configure("ForceCommand echo go away >&2"), "go away", "~root/.bashrc"),
        (Host.stop_listening, "Connection refused", "let n2 reach port"),
    ],
    ids=["refused", "no command", "closed port"],
)
def test_a_failed_login_shows_its_cause_and_not_the_banner(hosts, fault, seen, step):
    fault(hosts[0])
    for copy in (opened, copy_image):
        with pytest.raises(HostError, match="cannot log in to n1") as caught:
            copy(*hosts)
        assert seen in caught.value.seen
        assert "notice" not in caught.value.seen
        assert step in caught.value.next_step


def test_an_image_copy_waits_for_a_limit_that_earlier_copies_have_used_up(hosts):
    source, target = hosts
    copy_image(*hosts)
    source.stop_listening()
    with ThreadPoolExecutor() as threads:
        copy = threads.submit(copy_image, *hosts)
        logs = "run/metalswarm-image/*/log"
        wait_for("a refusal", lambda: any("refused" in log.read_text() for log in target.folder.glob(logs)))
        source.server.start()
        copy.result()
    assert (target.data / "loaded").read_text() == "1\n1\n"


def test_simultaneous_copies_keep_the_keys_of_each_other_and_of_a_move(hosts):
    source, target = hosts
    opened(*hosts)
    keys = source.keys.read_text()
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda _: copy_image(*hosts), range(5)))
    assert (target.data / "loaded").read_text() == "1\n" * 5
    assert source.keys.read_text() == keys


def test_keys_of_killed_runs_and_of_earlier_releases_are_removed(hosts):
    source, target = hosts
    TemporaryKey(source.ssh, target.ssh, "metalswarm-image 0a").authorize("true", seconds=-5)
    TemporaryKey(source.ssh, target.ssh, "metalswarm-move").authorize("true", seconds=600)
    shutil.rmtree(source.folder / "run/metalswarm-move")  # like a reboot
    home, own = source.folder / "home/.ssh/authorized_keys", "ssh-ed25519 AAAA metalswarm-ci\n"
    home.write_text(f'{own}restrict,expiry-time="20300101",command="rsync" ssh-ed25519 AAAA metalswarm-move\n')
    copy_image(*hosts)
    assert (source.leftovers(), home.read_text()) == ([], own)


@pytest.mark.parametrize(
    ("setting", "path", "modes"),
    [("/run/keys/%u-%U-%%u", "run/keys/root-0-%u", (0o755, 0o644)), ("/dev/null a/b", "home/a/b", (0o700, 0o600))],
)
def test_the_key_goes_into_the_file_that_sshd_reads_for_the_target(hosts, setting, path, modes):
    source, target = hosts
    source.configure("Match User root Address 127.0.0.1", f"AuthorizedKeysFile {setting}")
    copy_image(*hosts)
    file = source.folder / path
    assert ((target.data / "loaded").read_text(), file.read_text()) == ("1\n", "")
    assert tuple(each.stat().st_mode & 0o777 for each in (file.parent, file)) == modes


def test_doctor_and_a_move_report_a_host_that_cannot_authorize_a_key(hosts):
    source, _ = hosts
    facts = source.ctx.fleet.hosts["n1"]
    seen = observe_host(source.ctx, facts)
    assert seen.trouble is None
    assert "no-key-file" not in [finding.code for finding in seen.findings]
    source.ssh.run(["mount", "--bind", "-o", "ro", str(source.keys), str(source.keys)])
    texts = {finding.code: finding.text for finding in observe_host(source.ctx, facts).findings}
    assert f"cannot write to {source.keys}" in texts["no-key-file"]
    source.configure("Match User root", "AuthorizedKeysFile none")
    with pytest.raises(NoKeyFile, match="AuthorizedKeysFile none"):
        opened(*hosts)
    (source.folder / "sshd_config").write_text("Misspelt yes\n")
    with pytest.raises(NoKeyFile, match="Misspelt"):
        find_key_file(source.ssh)
