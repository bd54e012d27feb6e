"""What each link is told: the same for the same settings, nothing that is not of this host's incarnation, nothing
secret.
"""

from typing import Any

import pytest

from tests.unit.components.registration import register
from tests.unit.small_fleet import document, small_fleet


def leaves(value: Any, path: str = "") -> list[tuple[str, Any]]:
    if isinstance(value, dict) and value:
        return [leaf for key, member in value.items() for leaf in leaves(member, f"{path}.{key}")]
    return [(path, value)]


def all_inputs(fleet) -> dict[str, dict[str, Any]]:
    """What changes a resource. The plan holds all settings; tests/unit/providers/test_fleet_plan.py has its changes."""
    found = {name: dict(resource.inputs) for name, resource in register(fleet).items() if resource.custom}
    del found["FleetPlan prod"]
    return found


def test_the_same_settings_give_the_same_inputs_in_another_process(tmp_path) -> None:
    here, there = tmp_path / "a", tmp_path / "b"
    here.mkdir()
    there.mkdir()
    assert all_inputs(small_fleet(here)) == all_inputs(small_fleet(there))


def test_the_name_of_a_pool_is_in_no_input(tmp_path, fleet) -> None:
    renamed = document()
    renamed["pools"] = {f"{name}-renamed": pool for name, pool in renamed["pools"].items()}
    assert all_inputs(small_fleet(tmp_path, renamed)) == all_inputs(fleet)


def test_moving_a_host_to_a_pool_that_asks_for_the_same_changes_nothing(tmp_path, fleet) -> None:
    moved = document()
    moved["pools"]["core"]["hosts"] = ["n1"]
    moved["pools"]["more"] = {**moved["pools"]["core"], "hosts": ["n2"]}
    assert all_inputs(small_fleet(tmp_path, moved)) == all_inputs(fleet)


def test_no_input_is_none_where_the_engine_would_drop_it(fleet) -> None:
    for name, told in all_inputs(fleet).items():
        nones = [path for path, value in leaves(told) if value is None]
        assert nones == [], name


def test_every_host_link_names_its_host_its_owner_and_its_hold(tmp_path) -> None:
    wanted = document()
    wanted["hosts"] = {"n2": {"hold": "RMA 4711"}}
    for name, told in all_inputs(small_fleet(tmp_path, wanted)).items():
        assert told["owner"] == "shop/prod", name
        if "host" in told:
            assert told.get("hold") == ("RMA 4711" if told["host"] == "n2" else None), name
            assert told["access"]["host"] == told["host"], name


@pytest.mark.parametrize(
    "link", ["HostReady n2", "DockerEngine n2", "ConsulMember n2", "SwarmNode n2", "ManagerNode n2"]
)
def test_credentials_are_named_and_never_given(tmp_path, link) -> None:
    told = register(small_fleet(tmp_path, n2={"ssh": {"key": "rack1"}}))[link].inputs
    assert told["access"]["key"] == "rack1"
    words = [path.rsplit(".", 1)[-1] for path, _ in leaves(told)]
    assert not {"password", "token", "secret", "private_key"} & set(words)


def test_a_label_changes_one_link_of_one_host(tmp_path, fleet) -> None:
    labelled = document()
    labelled["hosts"] = {"n2": {"labels": {"ssd": "true"}}}
    before, after = all_inputs(fleet), all_inputs(small_fleet(tmp_path, labelled))
    assert [name for name in after if after[name] != before[name]] == ["SwarmNode n2"]


def test_a_raised_generation_reaches_the_resources_that_decide_on_installs(tmp_path, fleet) -> None:
    raised = document()
    raised["hosts"] = {"n2": {"generation": 2}}
    before, after = all_inputs(fleet), all_inputs(small_fleet(tmp_path, raised))
    changed = [name for name in after if after[name] != before[name]]
    assert changed == ["BootDevice n2", "Power n2"]


def test_kept_engines_and_availability_reach_the_links_they_concern(tmp_path, fleet) -> None:
    wanted = document()
    wanted["pools"]["core"] |= {"engine": "keep", "availability": "drain", "generation": 0}
    before, after = all_inputs(fleet), all_inputs(small_fleet(tmp_path, wanted))
    assert [name for name, told in after.items() if told.get("keep")] == [
        "DockerEngine n1",
        "DockerEngine n2",
        "SwarmNode n1",
        "SwarmNode n2",
    ]
    changed = [name for name, told in after.items() if told.get("availability") != before[name].get("availability")]
    assert changed == ["SwarmNode n1", "SwarmNode n2"]
