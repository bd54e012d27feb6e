"""Causes and cures for the faults of a repository, with the real restic."""

import os
import shutil
import socket
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest

from metalswarm.errors import HostError, HostFault
from metalswarm.features.backups import status
from metalswarm.features.notify.faults import backup_fault
from metalswarm.features.status import ClusterView
from metalswarm.parallel import in_background
from metalswarm.ssh.process import Completed
from metalswarm.volumes.backups import repositories, repository_faults
from metalswarm.volumes.backups.repository_faults import cure_at_url, showing_lock_waits
from metalswarm.volumes.inspecting.status import VolumeStatus
from metalswarm.wait import Run
from tests.unit.features.test_backup_scripts import PLACE, VOLUME, Host, password
from tests.unit.features.test_backup_scripts import empty_repository as empty_repository
from tests.unit.features.test_backup_scripts import host as host
from tests.unit.small_fleet import document, small_fleet
from tests.waiting import wait_for

pytestmark = pytest.mark.integration

# Newer versions of restic retry until they are stopped.
SHORT_LIMIT = 'timeout() { command timeout "${@:1:6}" 4 "${@:8}"; }'


class _RevokedKey(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(403)
        self.end_headers()
        message = "The Access Key Id you provided does not exist in our records."
        self.wfile.write(f"<Error><Code>InvalidAccessKeyId</Code><Message>{message}</Message></Error>".encode())

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def ports() -> Iterator[dict[str, int]]:
    with ThreadingHTTPServer(("127.0.0.1", 0), _RevokedKey) as server, socket.socket() as closed:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        closed.bind(("127.0.0.1", 0))
        yield {"revoked": server.server_port, "stopped": closed.getsockname()[1]}
        server.shutdown()


@pytest.mark.parametrize(
    ("server", "cause", "reason", "cure"),
    [
        ("revoked", "its login is refused", "Access Key Id", "store a valid login"),
        ("stopped", "its server does not answer", "connection refused", "start the backup server"),
    ],
)
def test_a_fault_of_s3_keeps_its_reason(host: Host, ports, server, cause, reason, cure) -> None:
    login = "export no_proxy=* AWS_ACCESS_KEY_ID=shop AWS_SECRET_ACCESS_KEY=revoked"
    host.configure(more=f"{login}; urls[{PLACE}]=s3:http://127.0.0.1:{ports[server]}/shop; {SHORT_LIMIT}")
    for error in (host.run("now", VOLUME, check=False), host.run("list", PLACE, check=False)):
        assert cause in error
        assert reason in error
        assert cure_at_url(error).startswith(cure)
        assert backup_fault("the backup", error).text == f"the backup failed: {cause}"
    assert "gone" not in host.run("observe")


def test_a_repository_that_is_gone_is_drift_and_its_replacement_warns(host: Host) -> None:
    assert host.run("open", stdin="\n") == ""
    shutil.rmtree(host.root / "repository")
    assert cure_at_url(host.run("list", PLACE, check=False)).startswith("run `pulumi up --refresh`")
    assert f"the repository on {PLACE} is gone" in host.run("observe")
    assert "was gone, WITH ALL EARLIER BACKUPS" in host.run("open", stdin="\n")
    assert "gone" not in host.run("observe")


def test_status_and_a_backup_name_the_cure_for_an_emptied_repository(host: Host, tmp_path, monkeypatch) -> None:
    def on_host(argv: list[str], **_: object) -> Completed:
        words = argv[5:] if argv[2] == "job" else argv[2:]  # without the unit of a job
        done = subprocess.run(["bash", host.root / "backup.sh", *words], capture_output=True, text=True, timeout=120)
        return Completed(done.returncode, done.stdout, done.stderr)

    ssh = SimpleNamespace(access=SimpleNamespace(host="n1"), run=on_host, read=lambda _: None)
    monkeypatch.setattr(repositories, "connect_quietly", lambda *_: ssh)
    monkeypatch.setattr(status, "connect_quietly", lambda *_: ssh)
    monkeypatch.setattr(status, "_gaps", lambda *_: [])
    wanted = document()
    wanted["clusters"]["blue"]["backup"] = {"volumes": {"to": f"rest:https://{PLACE}/"}}
    ctx = SimpleNamespace(fleet=small_fleet(tmp_path, wanted), run=Run())
    volume = VolumeStatus(VOLUME, "blue", ("n1",), home="n1", copy="first", services=("shop_db",))
    shutil.rmtree(host.root / "repository")

    backups = status.observe(ctx, ClusterView(ctx.fleet.clusters["blue"], ctx.fleet, (volume,)))
    (problem,) = backups.problems()
    with pytest.raises(HostError, match="the repository is gone") as failure:
        repositories.back_up(ctx, "n1", [VOLUME])
    assert "the repository is gone" in problem.text
    for advice in (problem.next_step(), backups.backups[VOLUME].next_step, failure.value.next_step):
        assert advice.startswith("run `pulumi up --refresh`, which creates an empty repository")


@contextmanager
def locked(host: Host) -> Iterator[subprocess.Popen[bytes]]:
    """Hold the exclusive lock with a restic that waits for a new password, and kill it as a power cut would."""
    command = ["restic", "--no-cache", "--repo", host.root / "repository", "key", "passwd"]
    environment = {"RESTIC_PASSWORD": password(1), "PATH": os.environ["PATH"]}
    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as restic:
        try:
            wait_for("restic has its lock", lambda: locks(host), seconds=60)
            yield restic
        finally:
            restic.kill()


def locks(host: Host) -> list[str]:
    return [file.name for file in (host.root / "repository/locks").iterdir() if len(file.name) == 64]


def test_a_host_removes_its_dead_lock_after_a_boot_although_it_has_nothing_to_back_up(host: Host) -> None:
    with locked(host):
        host.configure(more="has_engine() { false; }")
    assert locks(host)
    host.run("due")
    assert not locks(host)


def test_a_backup_names_the_owner_of_the_lock_while_it_waits(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(repository_faults, "_LOOK_SECONDS", 0.05)
    host.configure(more=f"sleep() {{ while [ -e {host.root}/held ]; do command sleep 0.05; done; }}")
    (host.root / "held").touch()
    waiting, shown = host.root / "waiting", list[str]()
    ssh = SimpleNamespace(access=SimpleNamespace(host="n2"), read=lambda _: waiting.exists() and waiting.read_bytes())
    with locked(host) as owner, in_background(lambda _: host.run("now", VOLUME), ["backup"]) as calls:
        try:
            with showing_lock_waits(Run(progress=shown.append), ssh):
                wait_for("the wait is shown", lambda: shown, seconds=60)
            backup = host.status()
        finally:
            (host.root / "held").unlink()
            owner.stdin.close()
        calls["backup"].result()
    wait = f"waiting for the repository, which is locked exclusively by PID {owner.pid} on {socket.gethostname()} since"
    assert shown[0].startswith(f"n2: {wait}")
    (warning,) = status.ClusterBackups("blue", {VOLUME: backup}).lines()
    assert f"the backups of its host are {wait}" in warning
    assert not waiting.exists()


def test_the_managers_try_a_silent_url_together(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(repositories, "_HEAD_START_SECONDS", 0.01)
    managers = ("n1", "n2", "n3")
    together = threading.Barrier(len(managers), timeout=30)

    def reach(name: str) -> None:
        together.wait()
        seen = "its server does not answer: connection refused" if name == "n2" else "no route"
        raise HostError("failed", fault=HostFault.COMMAND, seen=seen)

    fleet = SimpleNamespace(facts=lambda _: SimpleNamespace(lost=False, hold=""), owner="shop/prod", clusters={})
    catalog = repositories.list_repositories(SimpleNamespace(fleet=fleet), "blue", {PLACE: managers}, reach)
    assert "connection refused" in catalog.silent[PLACE]
