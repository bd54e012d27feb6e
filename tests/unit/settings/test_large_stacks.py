"""Reading the settings of many hosts. The number of function calls shows the growth without a clock."""

import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.settings.validate import validate_files

_CONSUL = {"version": "1.22.7", "url": "https://example.com/consul.zip", "sha256": "0" * 64}
_EACH = 4
"""Hosts of a cluster."""


def clusters(names: list[str]) -> dict[str, Any]:
    parts = {f"c{at}": names[at : at + _EACH] for at in range(0, len(names), _EACH)}
    return {
        "consul": _CONSUL,
        "clusters": {name: {"managers": hosts[:1]} for name, hosts in parts.items()},
        "pools": {name: {"cluster": name, "hosts": hosts} for name, hosts in parts.items()},
    }


def unknown_hosts(names: list[str]) -> dict[str, Any]:
    return {"pools": {"engines": {"purpose": "docker", "hosts": [f"{name}-lost" for name in names]}}}


@pytest.mark.parametrize("settings", [clusters, unknown_hosts])
def test_the_work_grows_in_step_with_the_hosts(
    settings: Callable[[list[str]], Mapping[str, Any]], tmp_path: Path
) -> None:
    # The first run also prepares the models.
    _, few, many = (_count_calls(tmp_path / str(hosts), hosts, settings) for hosts in (_EACH, 400, 800))
    assert many / few < 2.5


def _count_calls(folder: Path, hosts: int, settings: Callable[[list[str]], Mapping[str, Any]]) -> int:
    """Count the function calls of `metalswarm validate`."""
    names = [f"h{number}" for number in range(hosts)]
    # Docker's networks cut off every second host of a cluster, so that each cluster has a line about a conflict.
    entries = {
        name: {"address": f"{('10.1', '172.18')[at % 2]}.{at // 250}.{at % 250 + 1}", "bmc": "none"}
        for at, name in enumerate(names)
    }
    folder.mkdir()
    fleet = {"inventory": ["inventory.yaml"], "docker": {"package": "docker.io", "version": "29*"}, **settings(names)}
    (folder / "inventory.yaml").write_text(yaml.dump({"hosts": entries}, Dumper=yaml.CSafeDumper))
    stack = folder / "Pulumi.dev.yaml"
    stack.write_text(yaml.dump({"config": {"metalswarm:fleet": fleet}}, Dumper=yaml.CSafeDumper))
    count = 0

    def note(frame: object, event: str, argument: object) -> None:
        nonlocal count
        count += event in ("call", "c_call")

    before = sys.getprofile()
    sys.setprofile(note)
    try:
        validate_files([stack])
    finally:
        sys.setprofile(before)
    return count
