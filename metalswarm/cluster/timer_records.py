"""The memory of the managers' timers. They run this module too, with Python 3.9 and its standard library.

A record is a label of a Swarm config. So each new leader has it, and Swarm refuses a write after an outdated read.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any

from metalswarm.model.entries import Entry

RECORD_LABEL = "metalswarm.record"
NOTIFY_RECORD = "metalswarm-notify"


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
