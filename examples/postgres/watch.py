"""First process of a replica's container. It runs Patroni, and covers the failures that Patroni does not notice.

Each second, it writes the verdict of rules.py for the health check, and acts on it.
"""

from __future__ import annotations

import base64
import json
import os
import re
import signal
import socket
import struct
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from threading import Event, Thread
from typing import Any
from urllib.parse import urlsplit

import logins
import psutil
import urllib3
from rules import GIVE_UP, GRACE, Action, Cluster, Judge, Member, Seen, Verdict

NAME = os.environ["PATRONI_NAME"]
ADDRESS = os.environ["PATRONI_POSTGRESQL_CONNECT_ADDRESS"].partition(":")[0]
DATA = Path("/var/lib/postgresql/data/patroni")
WAS_HEALTHY = DATA / "was-healthy"
VERDICT = Path("/run/database/verdict")
PASSED = Path("/run/database/passed")
KEYS = f"{os.environ['CONSUL_KEY_PREFIX']}postgres/"
_ENDING = Event()
_SSL_REQUEST = struct.pack("!II", 8, 80877103)
# Each gives a position in the WAL, if a session waits for it to advance.
_WRITTEN = """SELECT max(pg_current_wal_flush_lsn()) FROM pg_stat_activity
    WHERE wait_event_type IN ('IO', 'LWLock') AND wait_event ~* '^wal(init)?(write|sync)$'"""
_CONFIRMED = """SELECT max(flush_lsn) FROM pg_stat_replication
    WHERE sync_state <> 'async' AND EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')"""
_CONSUL = urllib3.PoolManager(
    ca_certs=os.environ["PATRONI_CONSUL_CACERT"],
    headers={"X-Consul-Token": os.environ["PATRONI_CONSUL_TOKEN"]},
    timeout=5,
    retries=False,
    maxsize=2,
)


class Probe[T]:
    """Asks one question again and again in its own thread, because any question can hang.

    :ivar value: the last answer.
    :ivar silence: rounds since that answer.
    """

    def __init__(self, ask: Callable[[], T], value: T) -> None:
        self._ask, self.value, self.silence = ask, value, 0

    def run(self) -> None:
        while True:
            try:
                self.value, self.silence = self._ask(), 0
            except (OSError, urllib3.exceptions.HTTPError, psutil.Error):
                pass
            except Exception:  # an odd answer, which all replicas may get at once, must not end them
                traceback.print_exc()
            time.sleep(2)


class Advance:
    """A question that gets no answer while a position on the primary stands still. Under load, it moves slowly.

    It keeps its connection, because waiting commits soon take all others.
    """

    def __init__(self, question: str, is_primary: Callable[[], bool]) -> None:
        self._question, self._is_primary = question, is_primary
        self._answers, self._position = logins.keep_asking(question), None

    def __call__(self) -> None:
        before, self._position = self._position, None
        try:
            self._position = next(self._answers) if self._is_primary() else None
        except logins.Error:
            self._answers = logins.keep_asking(self._question)
        if self._position and self._position == before:
            raise TimeoutError


def consul(method: str, path: str) -> Any:
    answer = _CONSUL.request(method, f"{os.environ['PATRONI_CONSUL_URL']}/v1/{path}")
    if answer.status not in (200, 404):
        raise OSError(f"Consul has answered {answer.status}")
    return answer.json() if answer.status == 200 else []


def read_cluster() -> Cluster:
    entries = consul("GET", f"kv/{KEYS}?recurse&consistent")
    values = {one["Key"].removeprefix(KEYS): base64.b64decode(one["Value"] or "").decode() for one in entries}
    members = {key.partition("/")[2]: json.loads(text) for key, text in values.items() if key.startswith("members/")}
    sync = json.loads(values.get("sync") or "{}")
    return Cluster(
        members={
            name: Member(urlsplit(one["api_url"]).hostname, one["role"], one["state"], one.get("xlog_location") or 0)
            for name, one in members.items()
        },
        primary=values.get("leader", ""),
        successors=frozenset((sync.get("sync_standby") or "").split(",")),
        last_primary=sync.get("leader") or "",
        identifier=values.get("initialize"),
        claim=next((one["ModifyIndex"] for one in entries if one["Key"] == f"{KEYS}initialize"), 0),
    )


def ask_patroni(path: str) -> urllib3.BaseHTTPResponse:
    return urllib3.request("GET", f"http://127.0.0.1:8008/{path}", timeout=GIVE_UP, retries=False)


def greet(address: str, timeout: float) -> None:
    """Get the first answer to a new connection. It needs a new process of the server, but no free slot and no lock."""
    with socket.create_connection((address, 5432), timeout) as connection:
        connection.sendall(_SSL_REQUEST)
        connection.recv(1)


def is_reachable(address: str) -> bool:
    """The other container's kernel answers this, however busy its programs are."""
    try:
        socket.create_connection((address, 8008), timeout=2).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return True


def processes() -> Iterator[tuple[psutil.Process, str]]:
    for pid in psutil.pids():
        with suppress(psutil.Error):  # it has just ended
            process = psutil.Process(pid)
            yield process, " ".join(process.cmdline())


def awaited_wal() -> str:
    """Return the number of the WAL file that the replica replays or waits for, without its timeline."""
    titles = (re.match(r"postgres: .*startup .*\b[0-9A-F]{8}([0-9A-F]{16})\b", command) for _, command in processes())
    return next((title[1] for title in titles if title), "")


class Watcher:
    def __init__(self) -> None:
        self.stopping = Event()
        self._was_healthy = self._has_logged_in = False
        self._consul = Probe(read_cluster, Cluster())
        self._patroni = Probe(self._ask_status, {})
        self._postgres = Probe(self._greet_own_server, None)
        self._forks = Probe(self._see_a_new_backend, set[int]())
        self._primary = Probe(self._ask_primary, False)
        self._peers = Probe(self._reach_a_peer, None)
        self._wal = Probe(Advance(_WRITTEN, self._is_primary), None)
        self._commits = Probe(Advance(_CONFIRMED, self._is_primary), None)
        self._dns = Probe(self._is_in_dns, True)
        self._login = Probe(self._log_in, None)
        self._progress = Probe(self._measure_progress, "")
        self._probes = [probe for probe in vars(self).values() if isinstance(probe, Probe)]

    def run(self) -> None:
        for probe in self._probes:
            Thread(target=probe.run, daemon=True).start()
        judge, condition, primary = Judge(), "", None
        while not self.stopping.wait(1):
            if primary != (primary := self._primary_address()):
                self._primary.value, self._primary.silence = False, 0  # these were about its predecessor
            verdict = judge.verdict(seen := self._seen())
            if verdict.is_healthy and not self._was_healthy:
                self._was_healthy = True
                with suppress(OSError):  # a full disk
                    WAS_HEALTHY.touch()
            publish(verdict)
            if condition != (condition := verdict.condition or verdict.decision) and condition:
                print(f"watch: {condition}", file=sys.stderr)
            if verdict.action is Action.CREATE_AGAIN:
                create_again(seen.cluster.claim)
            elif verdict.action:
                end_container(verdict)
            for probe in self._probes:
                probe.silence += 1
        publish(Verdict())

    def _seen(self) -> Seen:
        status, login = self._patroni.value, self._login
        received, replayed = (status.get("xlog", {}).get(f"{key}_location") or 0 for key in ("received", "replayed"))
        return Seen(
            name=NAME,
            cluster=self._consul.value,
            state=status.get("state", ""),
            is_primary=self._is_primary(),
            streams=status.get("replication_state") == "streaming",
            has_caught_up=status.get("has_caught_up", False),
            has_backlog=received - replayed > 2**20,
            was_healthy=self._was_healthy,
            has_passed_check=PASSED.exists(),
            is_in_dns=self._dns.value,
            is_wal_gone=self._primary.value,
            login_error="no answer" if login.value is None or login.silence >= GRACE else login.value,
            progress=self._progress.value,
            consul_silence=self._consul.silence,
            patroni_silence=self._patroni.silence if status else 0,  # it listens only once Consul has answered
            postgres_silence=0
            if status.get("state") == "starting"
            else min(self._postgres.silence, self._forks.silence),
            primary_silence=self._primary.silence,
            peers_silence=self._peers.silence,
            wal_silence=self._wal.silence,
            commit_silence=self._commits.silence,
        )

    def _is_primary(self) -> bool:
        return self._patroni.value.get("is_primary", False)

    def _primary_address(self) -> str | None:
        cluster = self._consul.value
        return cluster.members[cluster.primary].address if cluster.primary in cluster.members else None

    def _ask_status(self) -> dict[str, Any]:
        answer = ask_patroni("primary")
        status = answer.json()
        status["is_primary"] = answer.status == 200 and status["role"] == "primary"
        if not self._was_healthy and status.get("quorum_standby"):
            status["has_caught_up"] = ask_patroni("replica?lag=1MB").status == 200
        return status

    def _greet_own_server(self) -> None:
        with suppress(ConnectionError):  # Patroni starts a server that has stopped
            greet(ADDRESS, GIVE_UP)

    def _see_a_new_backend(self) -> set[int]:
        """An overloaded server may answer too late, but still starts a process for each connection."""
        backends = {process.pid for process, command in processes() if re.match(r"\S*postgres(:| -D)", command)}
        if backends <= self._forks.value:
            raise TimeoutError
        return backends

    def _ask_primary(self) -> bool:
        """Return True if the primary has removed the WAL that this replica needs."""
        if not (address := self._primary_address()):
            return False
        greet(address, GRACE)
        if self._patroni.value.get("replication_state") == "streaming" or not (awaited := awaited_wal()):
            return False
        with suppress(logins.Error):
            oldest = "SELECT min(substr(name, 9)) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'"
            return logins.ask(address, f'SELECT NOT pg_is_in_recovery() AND %s < ({oldest}) COLLATE "C"', awaited)
        return False

    def _reach_a_peer(self) -> None:
        peers = [member.address for name, member in self._consul.value.members.items() if name != NAME]
        if self._is_primary() and peers and not any(map(is_reachable, peers)):
            raise TimeoutError

    def _is_in_dns(self) -> bool:
        try:
            return ADDRESS in socket.gethostbyname_ex("tasks.postgres")[2]
        except socket.gaierror as error:
            # A name without addresses goes on to the host's name servers, which may not answer. Docker knows its own.
            if error.errno == socket.EAI_AGAIN:
                socket.getnameinfo((ADDRESS, 0), socket.NI_NAMEREQD)
            return False

    def _log_in(self) -> str | None:
        """Return the error of the application's login, if this is the primary. A new primary prepares that login."""
        logins.change_admin_password(ADDRESS, self._primary_address())
        if not self._is_primary():
            self._has_logged_in = False
            return None
        try:
            logins.log_in(ADDRESS, prepare=not self._has_logged_in)
        except logins.Error as error:
            return " ".join(str(error).rpartition("failed:")[2].split())
        self._has_logged_in = True
        return ""

    def _measure_progress(self) -> str:
        status = self._patroni.value
        if position := status.get("xlog", {}).get("replayed_location"):
            return f"replayed the WAL up to {position >> 32:X}/{position & 0xFFFFFFFF:X}"
        if status.get("state") == "creating replica":
            files = (top / name for top, _, names in DATA.walk() if top.name != "pg_wal" for name in names)
            return f"copied {sum(file.lstat().st_size for file in files) // 1000} kB"
        for process, command in processes():
            if program := re.match(r"\S*(initdb|pg_rewind|postgres --single|postgres: .*startup)\b", command):
                if program[1].endswith("startup") and (file := awaited_wal()):
                    return f"replayed the WAL up to the file {file}"
                return f"{program[1]} has used {sum(process.cpu_times()[:2]):.2f} s of CPU time"
        return "waiting"


def publish(verdict: Verdict) -> None:
    partial = VERDICT.with_suffix(".partial")
    partial.write_text(str(verdict))
    partial.rename(VERDICT)


def create_again(claim: int) -> None:
    """Withdraw the claim of a replica that has not finished the new database. A newer claim stays."""
    print("watch: the first start was interrupted, and begins again", file=sys.stderr)
    with suppress(OSError, urllib3.exceptions.HTTPError):
        consul("DELETE", f"kv/{KEYS}initialize?cas={claim}")


def set_unused_database_aside() -> None:
    """Patroni refuses a new database that its host has not announced before the others have created their own."""
    with suppress(OSError, urllib3.exceptions.HTTPError):
        identifier = (DATA / "first-identifier").read_text().strip()
        if not WAS_HEALTHY.exists() and read_cluster().is_other_than(identifier):
            moved = DATA.rename(f"{DATA}.unused-{identifier}")
            print(f"watch: another replica has created the database; this one's is now {moved}", file=sys.stderr)


def end_container(verdict: Verdict) -> None:
    """Kill the server before its lock is released, so that there are never two primaries. Swarm starts a new task."""
    _ENDING.set()
    os.kill(-1, signal.SIGKILL)  # all other processes of this container
    if verdict.action is Action.COPY_AGAIN:
        DATA.rename(f"{DATA}.discarded")
    with suppress(OSError, urllib3.exceptions.HTTPError):  # the lock then expires
        for member in consul("GET", f"kv/{KEYS}members/{NAME}"):
            consul("PUT", f"session/destroy/{member['Session']}")
    print(f"watch: restarting, because {verdict.condition}", file=sys.stderr)
    os._exit(1)


def main() -> None:
    if os.getpid() != 1:
        sys.exit("watch.py must be the first process of its container, because it may kill all others")
    patroni, watcher = subprocess.Popen(["patroni", "/etc/database/patroni.yaml"]), Watcher()

    def stop(*_: object) -> None:
        watcher.stopping.set()
        os.kill(patroni.pid, signal.SIGTERM)

    signal.signal(signal.SIGTERM, stop)
    watching = Thread(target=watcher.run, daemon=True)
    watching.start()
    while (ended := os.wait())[0] != patroni.pid:
        pass  # the first process must collect orphans
    if _ENDING.is_set():
        watching.join()
    elif ended[1]:
        set_unused_database_aside()
    os._exit(1 if ended[1] else 0)


if __name__ == "__main__":
    main()
