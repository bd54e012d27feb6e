"""A stack in three racks, as a draft for edits."""

import copy
from pathlib import Path
from typing import Any

import yaml

from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.proposals.servers import Server
from metalswarm.settings.load import load_fleet
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.parse import read_intent, with_includes
from metalswarm.settings.spec import Fleet
from tests.unit.small_fleet import OWNER, document

RACKS = {"n1": "r1", "n2": "r2", "n3": "r3", "n4": "r1", "n5": "r2", "n6": "r1", "n7": "r3", "n8": "r2"}


def settings() -> dict[str, Any]:
    """The fleet document: three managers, two workers and three free servers."""
    wanted = document()
    wanted["clusters"]["blue"] = {"managers": ["n1", "n2", "n3"]}
    wanted["pools"] = {
        "core": {"cluster": "blue", "hosts": ["n1", "n2", "n3"], "generation": 2},
        "web": {"cluster": "blue", "hosts": ["n4", "n5"], "generation": 2},
        "spare": {"purpose": "free", "hosts": ["n6", "n7", "n8"], "power": "off"},
    }
    return wanted


def fleet_of(root: Path, wanted: dict[str, Any], facts: dict[str, dict[str, Any]]) -> Fleet:
    hosts = {
        name: {"address": f"10.0.0.{name[1:]}", "bmc": f"10.9.0.{name[1:]}", "rack": rack, **facts.get(name, {})}
        for name, rack in RACKS.items()
    }
    (root / "inventory.yaml").write_text(
        yaml.safe_dump({"defaults": {"bmc": {"credentials": "default"}}, "hosts": hosts})
    )
    return load_fleet(wanted, root=root, owner=OWNER)


def draft_of(
    root: Path, wanted: dict[str, Any] | None = None, *, known: dict[str, dict[str, int]] | None = None, **facts: Any
) -> Draft:
    """The draft of a stack.

    :param known: fields of :class:`Server` by host.
    :param facts: more of a host's entry in the inventory.
    """
    wanted = wanted or settings()
    fleet = fleet_of(root, wanted, facts)
    intent = read_intent(with_includes(wanted, root, Problems()), Problems())
    return Draft(
        fleet, intent, {name: Server(host, **(known or {}).get(name, {})) for name, host in fleet.hosts.items()}
    )


def after(root: Path, wanted: dict[str, Any], draft: Draft) -> Fleet:
    """The fleet with the draft's changes."""
    wanted = copy.deepcopy(wanted)
    for path, value in draft.changes.items():
        place = wanted
        for key in path[:-1]:
            place = place.setdefault(key, {})
        place[path[-1]] = value
    return fleet_of(root, wanted, {})
