"""Sessions that are opened before their command is known."""

import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from metalswarm.errors import HostError, HostFault
from metalswarm.ssh import login_shell
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.unit.ssh.loopback_sshd import Sshd, _descendants
from tests.waiting import wait_for

pytestmark = pytest.mark.root

# The shell that has waited becomes `timeout`, the parent of the command.
SHELL = "echo $PPID"


@pytest.fixture
def ssh(own):
    with SshPool(own.credentials()) as pool:
        yield pool.connect(own.access(), deadline=Run().deadline(60))


@pytest.fixture(autouse=True)
def _always_fresh(monkeypatch):
    monkeypatch.setattr(login_shell, "_FRESH_SECONDS", 600)


def waiting(server):
    listed = [
        "ps",
        "-o",
        "pid=,args=",
        "-p",
        ",".join(map(str, [server.process.pid, *_descendants(server.process.pid)])),
    ]
    rows = [
        row.split(None, 1)
        for row in subprocess.run(listed, capture_output=True, text=True, check=False).stdout.splitlines()
    ]
    return {int(pid) for pid, command in rows if command.startswith("sh -c echo")}


def spare(ssh, server):
    ssh.run(["true"])
    wait_for("two shells wait", lambda: len(waiting(server)) == 2)
    return waiting(server)


def test_the_next_command_runs_in_a_shell_that_waits_already(ssh, own):
    before = spare(ssh, own)
    assert int(ssh.script(SHELL).stdout) in before


def test_after_a_pause_a_new_session_shows_that_the_connection_works(ssh, own, monkeypatch):
    before = spare(ssh, own)
    monkeypatch.setattr(login_shell, "_FRESH_SECONDS", 0)
    assert int(ssh.script(SHELL).stdout) not in before


def test_a_spare_shell_that_was_ended_is_not_used(ssh, own):
    before = spare(ssh, own)
    for pid in before:
        os.kill(pid, signal.SIGKILL)
    wait_for("sshd has seen their end", lambda: not any(Path(f"/proc/{pid}").exists() for pid in before))
    ssh.check_forwarding(own.port)  # one round trip, in which the news arrives
    assert ssh.run(["echo", "here"]).stdout == "here\n"


def test_the_status_of_a_shell_that_ends_before_its_command_is_no_result(ssh, monkeypatch):
    monkeypatch.setattr(login_shell, "_AWAIT", 'echo "$0" >&2; echo "$0"; read -r line; exit 1')
    with pytest.raises(HostError, match="ended the login shell") as caught:
        ssh.run(["test", "-e", "/"], check=False)
    assert caught.value.fault is HostFault.UNREACHABLE


def test_no_shell_outlives_the_connection(own):
    with SshPool(own.credentials()) as pool:
        before = spare(pool.connect(own.access(), deadline=Run().deadline(60)), own)

    def runs(pid):
        state = subprocess.run(["ps", "-o", "state=", "-p", str(pid)], capture_output=True, text=True, check=False)
        return state.stdout.strip() not in ("", "Z")

    wait_for("they have ended", lambda: not any(map(runs, before)))


def test_arguments_with_line_breaks_and_quotes_arrive_as_they_are(ssh):
    words = ["a\nb", "\n", "it's\n'$HOME'\\n", '"${IFS#??}"', "\\", "grün\t \n\n"]
    assert ssh.run(["printf", "%s|", *words]).stdout == "".join(f"{word}|" for word in words)


def test_a_command_that_arrives_in_part_does_not_run(tmp_path):
    line = f"'touch {tmp_path}/ran'"
    for sent, ran in ((line, False), (f"{line}\n", True)):
        subprocess.run(["sh", "-c", login_shell._AWAIT, "mark"], input=sent.encode(), capture_output=True, check=False)
        assert (tmp_path / "ran").exists() is ran


@pytest.mark.parametrize("most", [1, 2, 3])
def test_spare_sessions_yield_to_commands_on_a_server_with_few_sessions(tmp_path, most):
    server = Sshd.make(tmp_path / "few", f"MaxSessions {most}")
    server.start()
    try:
        with SshPool(server.credentials()) as pool, ThreadPoolExecutor(most) as threads:
            ssh = pool.connect(server.access(), deadline=Run().deadline(60))
            ssh.run(["true"])
            said = threads.map(lambda number: ssh.run(["echo", str(number)]).stdout, range(9))
            assert [int(one) for one in said] == list(range(9))
    finally:
        server.stop()
