"""The faults of the HTTPS proxies. Each manager asks its own proxy, and tells the leader in a record. Runs on hosts."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path

from metalswarm.cluster.timer_records import content_of, records_in
from metalswarm.features.notify.alerts import Fault, Faults
from metalswarm.features.timers.engine import Engine
from metalswarm.model.entries import Entry
from metalswarm.model.node import Node

HTTPS_COMMAND = "/usr/local/sbin/metalswarm-https"
ROUTES_SECONDS = 25
"""Least time between two questions to the proxy, each of which requests every domain."""

_RECORD_PREFIX = "metalswarm-routes-"
# A fault must be seen twice. A task without a health check gets requests while it still starts.
_PATIENCE = 45
_TIMEOUT = 60
_PROXY = "proxy"


def has_proxy() -> bool:
    return Path(HTTPS_COMMAND).exists()


def ask_proxy() -> dict[str, str]:
    """Return a fault for each service that has one. Traefik's reasons are left out, because they may quote labels."""
    try:
        output = subprocess.run([HTTPS_COMMAND, "routes"], capture_output=True, timeout=_TIMEOUT, check=True).stdout
    except (OSError, subprocess.SubprocessError):
        return {_PROXY: "the proxy does not answer"}
    report = json.loads(output) or {"faults": []}
    return {fault["service"]: fault["text"] for fault in reversed(report["faults"])}


def publish(engine: Engine, host: str, faults: dict[str, str]) -> None:
    """Keep a record only while there are faults."""
    name = _RECORD_PREFIX + host
    config = records_in(engine.get("/configs")).get(name)
    if config and not faults:
        engine.request("DELETE", f"/configs/{config['ID']}")
    elif content_of(config) != faults:
        engine.write_record(name, config, faults)


def route_faults(configs: Sequence[Entry], nodes: Sequence[Node]) -> Faults:
    """Merge the records of the working managers, so that a fault of all proxies gives one message."""
    records = records_in(configs)
    managers = {node.host for node in nodes if node.voter and node.ready}
    seen: dict[str, dict[str, str]] = {}
    for host in sorted(managers):
        for service, text in content_of(records.get(_RECORD_PREFIX + host)).items():
            seen.setdefault(service, {})[host] = text
    advice = "`metalswarm status` shows the cause"
    return {
        f"route {service}": Fault(f"on {', '.join(texts)}, {min(texts.values())}", _PATIENCE, advice)
        for service, texts in seen.items()
    }
