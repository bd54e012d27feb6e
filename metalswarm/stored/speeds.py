"""Results of `metalswarm measure`, for the comparison with the next measurement."""

import json
from collections.abc import Mapping

from metalswarm.local.local_files import write_file
from metalswarm.paths import path_exists
from metalswarm.settings.data_folder import DataFolder


def exchange_speeds(data: DataFolder, speeds: Mapping[str, Mapping[str, int]]) -> dict[str, dict[str, int]]:
    """Store the speeds of the measured hosts, and return those of all hosts until now."""
    path = data.records / "speeds.json"
    before = dict(json.loads(path.read_text(encoding="utf-8"))) if path_exists(path) else {}
    write_file(path, json.dumps({**before, **speeds}, indent=1) + "\n")
    return before
