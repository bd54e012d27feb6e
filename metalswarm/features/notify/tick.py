"""The program that posts faults. It runs on hosts, with Python 3.9 and its standard library."""
# ruff: noqa: T201

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from metalswarm.cluster.timer_records import NOTIFY_RECORD, content_of, records_in
from metalswarm.features.notify.alerts import Alerts, Fault, Faults, planned
from metalswarm.features.notify.certificates import expiry_faults
from metalswarm.features.notify.conditions import SUBJECT, container_faults
from metalswarm.features.notify.faults import backup_fault, certificate_fault, swarm_faults
from metalswarm.features.notify.routes import ROUTES_SECONDS, ask_proxy, has_proxy, publish, route_faults
from metalswarm.features.notify.webhook import LINES_PER_POST, Undelivered, ping, post
from metalswarm.features.timers.engine import Engine, EngineError
from metalswarm.model.entries import part
from metalswarm.model.volume import bindings_in

SETTINGS = "/var/lib/metalswarm-notify/settings.json"
MEMORY = "/var/lib/metalswarm-notify/memory.json"
SPARE_MEMORY = "/run/metalswarm-notify.json"
"""Takes the place of `MEMORY` while the disk is full or read-only, which must not silence a host."""
_SOCKET = "/run/docker.sock"
DRAINED_NOTE = "/var/lib/metalswarm/drained.json"
CERTIFICATE_FAULTS = "/var/lib/metalswarm-https/faults.jsonl"
BACKUP_STATE = "/var/lib/metalswarm-backup"

_LEADERLESS_SECONDS = 90
_HEARTBEAT_SECONDS = 55


@dataclass(frozen=True, repr=False)
class Settings:
    cluster: str
    host: str
    manager: bool
    webhook: str
    heartbeat: str


@dataclass
class Memory:
    """The notes of a host for its next tick, and for `status`.

    :ivar alerts: about the host itself. Those about the swarm are in the swarm.
    :ivar managers: their number when the swarm last answered.
    :ivar docker_root: the engine's data directory.
    :ivar heartbeat: Unix time of the last one.
    :ivar routes: Unix time of the last question to the HTTPS proxy; 0 without one.
    :ivar errors: of the last tick's requests.
    """

    alerts: dict[str, Any] = field(default_factory=dict)
    managers: int = 0
    docker_root: str = ""
    heartbeat: int = 0
    routes: int = 0
    errors: list[str] = field(default_factory=list)


def main() -> None:
    Tick(Settings(**json.loads(_read(Path(SETTINGS)))), Engine(_SOCKET), int(time.time())).run()


class Tick:
    def __init__(self, settings: Settings, engine: Engine, now: int) -> None:
        self._settings, self._engine, self._now = settings, engine, now
        self._memory = Memory(**json.loads(_read(Path(SPARE_MEMORY)) or _read(Path(MEMORY)) or "{}"))
        self._errors: list[str] = []

    def run(self) -> None:
        faults = {**self._ask_engine(), **self._backup_faults(), **expiry_faults(self._settings.host, self._now)}
        before = Alerts.of(self._memory.alerts)
        self._announce(before, {**faults, **self._container_faults(before)}, self._remember)
        for error in sorted({*self._errors} - {*self._memory.errors}):
            print(error)
        self._memory.errors = sorted({*self._errors})
        self._save()

    def _ask_engine(self) -> Faults:
        """Do the leader's work. Return the fault that no leader can report: that there is none."""
        if not self._engine.is_running():
            return self._leaderless("Docker Engine is stopped") if self._memory.managers == 1 else {"leader": None}
        try:
            info = self._engine.get("/info")
            self._memory.docker_root = info["DockerRootDir"]
            if info["Swarm"].get("LocalNodeState") in ("locked", "error", "pending"):
                return self._leaderless(f"its node's state is {info['Swarm']['LocalNodeState']}")
            leads = self._settings.manager and self._engine.is_leader()
        except EngineError as error:
            return self._leaderless(str(error))
        self._memory.managers = info["Swarm"].get("Managers", 0)
        if self._settings.manager:
            self._watch_routes()
        if leads:
            self._lead()
        return {}

    def _watch_routes(self) -> None:
        """After `https` is removed, this runs once more to withdraw the proxy's faults."""
        is_there = has_proxy()
        if not (is_there or self._memory.routes) or abs(self._now - self._memory.routes) < ROUTES_SECONDS:
            return
        try:
            publish(self._engine, self._settings.host, ask_proxy() if is_there else {})
        except EngineError as error:  # as during an election
            print(error)
            return
        self._memory.routes = self._now if is_there else 0

    def _leaderless(self, cause: str) -> Faults:
        if not (self._settings.manager and self._memory.managers):
            return {"leader": None}
        if Path(DRAINED_NOTE).exists():
            return {
                "leader": None,
                **planned(f"manager {self._settings.host}", "has been drained and without a leader"),
            }
        return {"leader": Fault(f"manager {self._settings.host} reaches no leader: {cause}", _LEADERLESS_SECONDS)}

    def _lead(self) -> None:
        try:
            self._report_swarm()
        except EngineError as error:  # as during an election
            print(error)
            return
        # A webhook that fails stops the heartbeat too, because nothing else could tell of it.
        is_due = abs(self._now - self._memory.heartbeat) >= _HEARTBEAT_SECONDS
        if self._settings.heartbeat and is_due and not self._errors:
            try:
                ping(self._settings.heartbeat)
                self._memory.heartbeat = self._now
            except Undelivered as error:
                self._errors.append(f"the heartbeat was not accepted: {error}")

    def _report_swarm(self) -> None:
        get = self._engine.get
        bindings, configs = bindings_in(part(get("/swarm"), "Spec", "Labels")), get("/configs")
        swarm = replace(self._engine.snapshot(), bindings=bindings)
        ids = {network for service in swarm.services if service.minimum for network in service.networks}
        networks = {id_: get(f"/networks/{id_}?verbose=true") for id_ in ids}
        config = records_in(configs).get(NOTIFY_RECORD)

        def store(alerts: Alerts) -> None:
            nonlocal config
            self._engine.write_record(NOTIFY_RECORD, config, asdict(alerts))
            config = get(f"/configs/{NOTIFY_RECORD}")

        faults = {
            **swarm_faults(swarm, configs, networks, self._now),
            **route_faults(configs, swarm.nodes),
            **_certificate_faults(),
        }
        self._announce(Alerts.of(content_of(config)), faults, store)

    def _announce(self, before: Alerts, faults: Faults, store: Callable[[Alerts], None]) -> None:
        """Store messages before they are posted, and drop them afterwards: a crash may repeat one, but loses none."""
        alerts = before.after(faults, self._now)
        if alerts != before:
            store(alerts)
        if not (lines := alerts.unsent[:LINES_PER_POST]):
            return
        try:
            post(self._settings.webhook, [f"{self._settings.cluster}: {line}" for line in lines])
        except Undelivered as error:
            self._errors.append(f"the webhook does not accept messages: {error}")
            return
        print("\n".join(f"posted: {line}" for line in lines))
        store(replace(alerts, unsent=alerts.unsent[LINES_PER_POST:]))

    def _container_faults(self, before: Alerts) -> Faults:
        """Without an answer, no condition counts as resolved."""
        with suppress(EngineError):  # as when a container has just ended
            if self._engine.is_running():
                return container_faults(self._engine, self._settings.host)
        return dict.fromkeys(subject for subject in before.active if subject.startswith(SUBJECT))

    def _backup_faults(self) -> Faults:
        host, root = self._settings.host, self._memory.docker_root
        files = {f"the daily check of the backup repository on {host}": Path(BACKUP_STATE, "check.error")}
        files[f"the backup of the cluster's state on {host} failed:"] = Path(BACKUP_STATE, "cluster/.backup/error")
        for file in Path(root).glob("volumes/*/.backup/error") if root else ():
            files[f"the backup of volume {file.parents[1].name} on {host} failed:"] = file
        return {subject: backup_fault(subject, error) for subject, file in files.items() if (error := _read(file))}

    def _remember(self, alerts: Alerts) -> None:
        self._memory.alerts = asdict(alerts)
        self._save()

    def _save(self) -> None:
        text, spare = json.dumps(asdict(self._memory), sort_keys=True), Path(SPARE_MEMORY)
        try:
            _write(Path(MEMORY), text)
        except OSError as error:
            if not spare.exists():
                print(f"{MEMORY}: {error.strerror}; using {spare}")
            _write(spare, text)
        else:
            spare.unlink(missing_ok=True)


def _certificate_faults() -> Faults:
    faults = {}
    for fault in map(json.loads, _read(Path(CERTIFICATE_FAULTS)).splitlines()):
        faults[f"certificate {fault['domain']}"] = certificate_fault(fault["state"], fault["error"], fault["words"])
    return faults


def _read(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8", errors="replace").strip()
    except FileNotFoundError:
        return ""


def _write(file: Path, text: str) -> None:
    if text == _read(file):
        return
    draft = Path(f"{file}.new")
    with draft.open("w", encoding="utf-8") as opened:
        opened.write(text)
        opened.flush()
        os.fsync(opened.fileno())
    draft.replace(file)
