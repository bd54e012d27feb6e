"""The memory of the managers' timers. They run this module too, with Python 3.9 and its standard library.

A record is a label of a Swarm config. So each new leader has it, and Swarm refuses a write after an outdated read.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

Entry = Mapping[str, Any]
"""An object as Docker's API lists it."""

RECORD_LABEL = "metalswarm.record"
NOTIFY_RECORD = "metalswarm-notify"
ENDED = ("complete", "failed", "shutdown", "rejected", "orphaned", "remove")
"""States of a task without a process."""


def is_record(config: Entry) -> bool:
    return RECORD_LABEL in (config["Spec"].get("Labels") or {})


def records_in(configs: Iterable[Entry]) -> dict[str, Entry]:
    return {config["Spec"]["Name"]: config for config in configs if is_record(config)}


def content_of(config: Entry | None) -> dict[str, Any]:
    return json.loads(config["Spec"]["Labels"][RECORD_LABEL]) if config else {}


def write_request(name: str, config: Entry | None, content: Mapping[str, Any]) -> tuple[str, Entry]:
    """Return the path and body of the POST that writes a record.

    :param config: as it was read; None if there was none.
    """
    labels = {RECORD_LABEL: json.dumps(content, sort_keys=True)}
    if config is None:
        return "/configs/create", {"Name": name, "Labels": labels, "Data": "Cg=="}  # a config cannot be empty
    return f"/configs/{config['ID']}/update?version={config['Version']['Index']}", {**config["Spec"], "Labels": labels}


def unix_time(stamp: str) -> int:
    """Convert a time of Swarm, which is always in UTC."""
    return int(datetime.fromisoformat(f"{stamp[:19]}+00:00").timestamp())


def host_of(node: Entry) -> str:
    labels, description = node["Spec"].get("Labels") or {}, node.get("Description") or {}
    return str(labels.get("metalswarm.host") or description.get("Hostname") or node["ID"])
