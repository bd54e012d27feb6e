"""Advice of refused settings: whoever makes exactly these edits has valid settings."""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.errors import SettingsError
from metalswarm.settings.load import load_fleet
from tests.unit.small_fleet import OWNER, document, write_inventory

EDIT = re.compile(r"(set|remove|rename) `([^`]+)`(?: to `([^`]+)`)? in (the stack file|inventory\.yaml)")


def edit(place: Any, verb: str, setting: str, name: str) -> None:
    """Edit a document as a person does who reads `set`, `remove` or `rename`."""
    path, _, value = setting.partition(": ")
    *above, last = [int(part) if part.isdigit() else part for part in re.findall(r"[^.\[\]]+", path)]
    for part in above:
        place = place[part]
    if verb == "set":
        place[last] = yaml.safe_load(value)
    else:
        before = place.pop(last)
        if verb == "rename":
            place[name] = before


@pytest.mark.parametrize(
    ("at", "value", "advice"),
    [
        (
            "pools.core.cluster",
            "bleu",
            "set `pools.core.cluster: blue` in the stack file. Then correct the other settings",
        ),
        ("pools.core.hosts[1]", "n22", "set `pools.core.hosts[1]: n2` in the stack file"),
        ("pools.spare.power", "of", "set `pools.spare.power: off` in the stack file"),
        ("pools.core.labls", {}, "rename `pools.core.labls` to `labels` in the stack file"),
        ("pools.core.zzz", 1, "remove `pools.core.zzz` in the stack file"),
        ("pools.core.on_stuk", "wait", "rename `pools.core.on_stuk` to `on_stuck` in the stack file"),
        ("docker.version", 26.1, 'set `docker.version: "26.1"` in the stack file'),
        ("docker.daemon.hosts", [], "remove `docker.daemon.hosts` in the stack file"),
        ("pools.engines.on_stuck", "wait", "remove `pools.engines.on_stuck` in the stack file"),
        ("pools.core.generation", "1", "set `pools.core.generation: 1` in the stack file"),
        ("clusters.blue.managers[0]", "n11", "set `clusters.blue.managers[0]: n1` in the stack file"),
    ],
)
def test_an_edit_of_the_stack_file_cures_what_it_names(tmp_path: Path, at: str, value: object, advice: str) -> None:
    write_inventory(tmp_path)
    wanted = document()
    edit(wanted, "set", f"{at}: {yaml.safe_dump(value).splitlines()[0]}", "")
    with pytest.raises(SettingsError) as caught:
        load_fleet(wanted, root=tmp_path, owner=OWNER)
    assert caught.value.next_step == advice
    for verb, setting, name, _ in EDIT.findall(caught.value.next_step):
        edit(wanted, verb, setting, name)
    assert load_fleet(wanted, root=tmp_path, owner=OWNER).hosts


def test_an_edit_of_the_inventory_names_its_file(tmp_path: Path) -> None:
    write_inventory(tmp_path, n1={"adress": "10.0.0.1"}, n2={"bmc": {"address": "10.9.0.2", "protocol": "redfsh"}})
    with pytest.raises(SettingsError) as caught:
        load_fleet(document(), root=tmp_path, owner=OWNER)
    assert caught.value.next_step.split(", ") == [
        "merge `hosts.n1.adress` into `address` in inventory.yaml",
        "set `hosts.n2.bmc.protocol: redfish` in inventory.yaml",
    ]


def test_a_value_that_only_a_person_knows_is_left_to_the_person(tmp_path: Path) -> None:
    write_inventory(tmp_path, n1={"address": "10.0.0"})
    with pytest.raises(SettingsError, match=r"hosts\.n1\.address = 10\.0\.0: ") as caught:
        load_fleet(document(), root=tmp_path, owner=OWNER)
    assert caught.value.next_step == "correct these settings, then run again"


def advice(root: Path, at: str, value: object, **facts: dict[str, Any]) -> str:
    """Return the advice for the small fleet with one more setting."""
    write_inventory(root, **facts)
    wanted = document()
    *above, last = at.split(".")
    place = wanted
    for part in above:
        place = place.setdefault(part, {})
    place[last] = value
    with pytest.raises(SettingsError) as caught:
        load_fleet(wanted, root=root, owner=OWNER)
    return caught.value.next_step


@pytest.mark.parametrize(
    ("at", "value", "to"),
    [
        ("pools.core.hold", "data", "`hosts.n1.hold` and `hosts.n2.hold`"),
        ("pools.engines.protected", True, "`hosts.n3.protected` in the inventory"),
        ("hosts.n4.protected", True, "`hosts.n4.protected` in the inventory"),
        ("hosts.n4.lost", True, "`hosts.n4.lost` (this gives up the data there) in the inventory"),
        ("protected", True, "the right entry of `hosts` in the inventory"),
        ("clusters.blue.after", "ready", "the right entry of `hooks` in the stack file"),
        ("clusters.blue.destroy", "refuse", "`limits.destroy`"),
    ],
)
def test_a_safety_setting_in_the_wrong_map_is_moved(tmp_path: Path, at: str, value: object, to: str) -> None:
    assert advice(tmp_path, at, value) == f"move `{at}` in the stack file to {to}"


def test_a_system_without_a_boot_service_gets_one_that_can_be_typed(tmp_path: Path) -> None:
    said = advice(tmp_path, "pools.core.system", "debian-13")
    assert "eth0 of this workstation leads to the servers, set `boot: {host: here, interface: eth0}` in the" in said


def test_a_setting_that_erases_a_host_is_not_moved_to_where_it_would(tmp_path: Path) -> None:
    said = advice(tmp_path, "hosts.n4.blank", True, n3={"generation": 1})
    assert said == "remove `hosts.n4.blank` in the stack file, remove `hosts.n3.generation` in inventory.yaml"


def test_a_misspelt_key_beside_the_right_one_is_merged(tmp_path: Path) -> None:
    wanted = document()
    wanted["pools"]["core"] |= {"labels": {"a": "b"}, "lables": {"c": "d"}}
    write_inventory(tmp_path)
    with pytest.raises(SettingsError) as caught:
        load_fleet(wanted, root=tmp_path, owner=OWNER)
    assert caught.value.next_step == "merge `pools.core.lables` into `labels` in the stack file"


def test_a_host_without_its_bmc_key_may_have_none(tmp_path: Path) -> None:
    write_inventory(tmp_path)
    file = tmp_path / "inventory.yaml"
    inventory = yaml.safe_load(file.read_text())
    del inventory["hosts"]["n3"]["bmc"]
    file.write_text(yaml.safe_dump(inventory))
    with pytest.raises(SettingsError) as caught:
        load_fleet(document(), root=tmp_path, owner=OWNER)
    assert caught.value.next_step == "if n3 has no BMC, set `hosts.n3.bmc: none` in inventory.yaml"
    inventory["hosts.n3.bmc"] = "none"
    file.write_text(yaml.safe_dump(inventory))
    assert load_fleet(document(), root=tmp_path, owner=OWNER).hosts["n3"].bmc is None


def test_an_edit_can_be_typed_as_it_is_written(tmp_path: Path) -> None:
    typed = {
        "hosts.n1.hold": "BMC",
        "hosts.n1.labels.com.example.rack": "r1",
        "limits.destroy": "allow",
        "registries.registry.example.net:5000": "ours",
        "systems.ubuntu-26.04.image": "https://files.example.net/a",
        "systems.ubuntu-26.04.digest": "0" * 64,
    }
    write_inventory(tmp_path)
    fleet = load_fleet({**document(), **typed}, root=tmp_path, owner=OWNER)
    assert (fleet.hosts["n1"].hold, fleet.hosts["n1"].labels) == ("BMC", {"com.example.rack": "r1"})
    assert fleet.registries == {"registry.example.net:5000": "ours"}


@pytest.mark.parametrize(("key", "value"), [("pools.core.cluster", "green"), ("pools.core.hosts[1]", "n5")])
def test_an_edit_beside_another_value_says_how_to_end_the_contradiction(tmp_path: Path, key: str, value: str) -> None:
    write_inventory(tmp_path)
    with pytest.raises(SettingsError, match="has another value where it is nested") as caught:
        load_fleet({**document(), key: value}, root=tmp_path, owner=OWNER)
    assert f"replace the nested value by the value of the line `{key}`, and remove this line" in caught.value.next_step
