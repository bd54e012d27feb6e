"""Why a service does not start: the line of its journal, and the cure for damaged files.

The lines are those of Consul 1.15.4 and 1.22.7, and dockerd 20.10 to 29 with the files as a power cut leaves them.
"""

import shlex
import subprocess
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

import pytest

from metalswarm.docker import spec as paths
from metalswarm.docker.api import DockerApi, EngineSilent
from metalswarm.errors import HostError
from metalswarm.host.failure import cause_of, cure_for, find_failure, refuse_damaged
from tests.unit.host.replay import Replay

RAFT = (
    '2026-01-05T15:35:17.431Z [ERROR] agent: Error starting agent: error="Failed to start Consul server: '
    'Failed to start Raft: invalid database"'
)
CRASH = [
    "panic: invalid freelist page: 0, page type is unknown<00>",
    "goroutine 1 [running]:",
    "main.main()",
    "\terror.go",
]
STATE = 'time="2026-01-05T15:01:02Z" level=fatal msg="Error starting cluster component: unexpected end of JSON input"'


WAL = (
    'error="Failed to start Consul server: Failed to start Raft: fail to open write-ahead-log: '
    'failed to open wal-meta.db: invalid database"'
)
EMPTY_WAL = [
    "panic: runtime error: invalid memory address or nil pointer dereference",
    "[signal SIGSEGV: segmentation violation code=0x1 addr=0x8 pc=0x1fbf633]",
    "goroutine 1 [running]:",
    "go.etcd.io/bbolt.(*Bucket).Cursor(0x0)",
    "github.com/hashicorp/raft-wal.Open({0xd645ad47ad0, 0x12}, {0xd645aa1e528, 0x2, 0x0?})",
]


def host(folder: Path, state: str, journal: list[str]) -> Replay:
    (folder / "journal").write_text("\n".join(journal) + "\n")
    host = Replay(folder)
    host.program("systemctl", f"#!/bin/sh\nprintf '{state}'\n")
    host.program("journalctl", f"#!/bin/sh\ncat {folder}/journal\n")
    return host


def test_the_cause_is_found_among_other_lines() -> None:
    assert cause_of(["==> Starting Consul agent...", RAFT, "[INFO] agent: Exit code: code=1", ""]) == RAFT
    assert cause_of(["[INFO] agent: started", *CRASH]) == CRASH[0]
    assert cause_of(["listen: address already in use", "bind failed", "bye"]) == "bind failed"
    assert cause_of([]) == "its journal is empty"


def test_a_damaged_file_ends_the_wait_with_its_cure(tmp_path: Path) -> None:
    broken = host(tmp_path, "activating\\nauto-restart\\n", ["Starting", RAFT])
    with pytest.raises(HostError) as refused:
        refuse_damaged(broken.ssh, "consul.service", "/var/lib/consul")
    assert refused.value.seen == RAFT
    assert "mv /var/lib/consul/raft /var/lib/consul/raft.damaged" in refused.value.next_step
    assert "restore a backup" in refused.value.next_step


START = "==> Starting Consul agent..."
METADATA = '[ERROR] agent: startup error: error="error reading server metadata: unexpected end of JSON input"'


@pytest.mark.parametrize(
    ("journal", "cause", "moved"),
    [
        ([START, RAFT, START, METADATA, METADATA, START, METADATA], RAFT, "raft"),
        (
            [START, RAFT, START, "[INFO] agent: Consul agent running!", START, METADATA],
            METADATA,
            "server_metadata.json",
        ),
        ([METADATA, START, METADATA], METADATA, "server_metadata.json"),
    ],
    ids=["left by the failure", "after a good start", "alone"],
)
def test_empty_metadata_does_not_hide_a_damaged_log(tmp_path, journal, cause, moved):
    failure = find_failure(host(tmp_path, "active\\nrunning\\n", journal).ssh, "consul.service", "/data")
    assert failure.cause == cause
    assert f"mv /data/{moved} " in failure.cure


@pytest.mark.parametrize(
    ("unit", "earlier", "started"),
    [
        ("consul.service", RAFT, "[INFO]  agent: Consul agent running!"),
        ("docker.service", STATE, 'level=info msg="Daemon has completed initialization"'),
    ],
)
def test_a_damage_that_was_repaired_is_not_the_cause_of_a_later_end(tmp_path, unit, earlier, started):
    ended = host(tmp_path, "failed\\nfailed\\n", [earlier, started, "Caught signal"])
    failure = find_failure(ended.ssh, unit, "/data")
    assert (failure.cause, failure.cure) == ("Caught signal", "")


def test_a_crash_is_told_by_its_first_line_and_cured_by_all_of_them(tmp_path: Path) -> None:
    failure = find_failure(host(tmp_path, "failed\\nfailed\\n", EMPTY_WAL).ssh, "consul.service", "/data")
    assert failure is not None
    assert failure.cause == EMPTY_WAL[0]
    assert "mv /data/raft /data/raft.damaged" in failure.cure


def test_a_request_to_a_damaged_engine_names_the_folder_of_its_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Tunnel(Replay):
        """Connection to a host whose Docker socket nobody serves."""

        def tunnel_socket(self, socket: str, argv: Sequence[str]) -> AbstractContextManager[Path]:
            return nullcontext(tmp_path / "docker.sock")

        def borrow(self, key, connect):
            return connect()

        def tunnel_failure(self, path: Path) -> None:
            return None

    host(tmp_path, "failed\\nfailed\\n", [STATE])
    daemon = tmp_path / "daemon.json"
    daemon.write_text(f'{{"data-root": "{tmp_path}/srv"}}')
    monkeypatch.setattr(paths, "DAEMON_JSON", str(daemon))
    monkeypatch.setattr(paths, "DATA_RECORD", str(tmp_path / "record"))
    with DockerApi(Tunnel(tmp_path).ssh) as api, pytest.raises(EngineSilent) as silent:
        api.info()
    assert STATE in silent.value.seen
    assert f"mv {tmp_path}/srv/swarm {tmp_path}/srv/swarm.damaged" in silent.value.next_step


@pytest.mark.parametrize("state", ["active\\nrunning\\n", "inactive\\ndead\\n", "activating\\nstart\\n"])
def test_old_lines_of_a_healthy_service_are_no_failure(tmp_path: Path, state: str) -> None:
    assert find_failure(host(tmp_path, state, [RAFT]).ssh, "consul.service") is None


def test_an_unknown_cause_is_shown_and_waited_for(tmp_path: Path) -> None:
    busy = host(tmp_path, "activating\\nauto-restart\\n", ["Error starting agent: address already in use"])
    refuse_damaged(busy.ssh, "consul.service", "/var/lib/consul")
    failure = find_failure(busy.ssh, "consul.service")
    assert str(failure) == "consul.service does not start: Error starting agent: address already in use"


@pytest.mark.parametrize(
    ("unit", "line", "path"),
    [
        ("consul.service", CRASH[0], "/data/raft"),
        ("consul.service", WAL, "/data/raft"),
        ("consul.service", "\n".join(EMPTY_WAL), "/data/raft"),
        ("consul.service", "\n".join(EMPTY_WAL[:-1]), ""),
        ("consul.service", 'error="Failed to configure keyring: unexpected end of JSON input"', "/data/serf"),
        ("docker.service", STATE, "/data/swarm"),
        ("docker.service", "failed to start cluster component: invalid character '\\x00' looking", "/data/swarm"),
        (
            "docker.service",
            "failed to start daemon: error while opening volume store metadata database (/data/volumes/metadata.db): "
            "invalid database",
            "/data/volumes/metadata.db",
        ),
        (
            "docker.service",
            "failed to start daemon: Error initializing network controller: error obtaining controller instance: "
            "invalid database",
            "/data/network",
        ),
        ("docker.service", "failed to start daemon: unable to configure the Docker daemon: unknown key", ""),
        ("docker.service", "Error initializing network controller: all predefined address pools are in use", ""),
    ],
)
def test_cure_of_each_damage(unit: str, line: str, path: str) -> None:
    cure = cure_for("n4", unit, line, "/data")
    command = cure.partition("run `metalswarm ssh n4 '")[2].partition("'`")[0]
    assert (f"mv {path} {path}.damaged" in command) if path else cure == ""


def test_an_empty_metadata_file_of_consul_is_set_aside():
    cause = 'agent: startup error: error="error reading server metadata: unexpected end of JSON input"'
    cure = cure_for("n3", "consul.service", cause, "/data")
    assert "mv /data/server_metadata.json /data/server_metadata.json.damaged" in cure


def test_a_cure_works_after_systemd_has_dropped_the_stopped_unit(tmp_path):
    (tmp_path / "raft").mkdir()
    cure = cure_for("n3", "consul.service", "Failed to start Raft: invalid database", str(tmp_path))
    command = shlex.split(cure.split("`")[1])[3]
    systemctl = 'systemctl() { if [ $1 = reset-failed ]; then echo "not loaded" >&2; return 1; fi; echo $1; }'
    done = subprocess.run(["sh", "-ec", f"{systemctl}; {command}"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.split(), done.stderr) == (0, ["stop", "start"], "")
    assert [path.name for path in tmp_path.iterdir()] == ["raft.damaged"]
