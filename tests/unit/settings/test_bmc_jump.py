"""`bmc.jump` in the inventory."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.errors import SettingsError
from metalswarm.machine.spec import MachineSpec
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import secret_names
from metalswarm.settings.spec import Fleet

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"


def fleet_of(root: Path, default: str | None = None, rack: str | None = None, own: str | None = None) -> Fleet:
    def jump(name: str | None) -> dict[str, Any]:
        return {"jump": name} if name else {}

    inventory = {
        "jumps": {name: {"address": f"{name}.example.net", "key": name, "host_key": KEY} for name in "abc"},
        "defaults": {"bmc": {"credentials": "default", **jump(default)}},
        "racks": {"r1": {"bmc": jump(rack)}},
        "hosts": {"n1": {"address": "10.0.0.1", "rack": "r1", "bmc": {"address": "10.9.0.1", **jump(own)}}},
    }
    (root / "inventory.yaml").write_text(yaml.safe_dump(inventory))
    document = {"inventory": ["inventory.yaml"], "pools": {"web": {"purpose": "ready", "hosts": ["n1"]}}}
    return load_fleet(document, root=root, owner="shop/prod")


@pytest.mark.parametrize("names", ["a", "ab", "abc"])
def test_the_host_wins_over_its_rack_and_the_rack_over_the_defaults(tmp_path: Path, names: str) -> None:
    fleet = fleet_of(tmp_path, *names)
    spec = MachineSpec.of(fleet, "n1")
    assert spec.bmc.jump.address == f"{names[-1]}.example.net"
    assert spec.access.jump is None
    assert decode(MachineSpec, encode(spec)) == spec
    assert f"ssh-{names[-1]}" in secret_names(fleet)


def test_a_host_without_it_has_no_new_input(tmp_path: Path) -> None:
    inputs = encode(MachineSpec.of(fleet_of(tmp_path), "n1"))
    assert set(inputs["bmc"]) == {"host", "address", "port", "protocol", "credentials"}


@pytest.mark.parametrize(("names", "place"), [("x", "defaults"), ("ax", "racks.r1"), ("abx", "hosts.n1")])
def test_an_unknown_name_is_refused_where_it_is_written(tmp_path: Path, names: str, place: str) -> None:
    with pytest.raises(SettingsError, match=rf"{place}\.bmc\.jump"):
        fleet_of(tmp_path, *names)
