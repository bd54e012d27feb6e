"""Data of older formats arrives in the present one."""

import json
from pathlib import Path

import pytest

from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.journal import read_journal
from metalswarm.stored.migrations.resources import migrate_properties
from metalswarm.stored.plan import read_plan
from metalswarm.stored.resource import OURS
from metalswarm.stored.state import State
from metalswarm.stored.update_logs import read_logs

RELEASED = Path(__file__).parents[2] / "released"
SIGNATURE = {"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270"}
ENCRYPTED = {**SIGNATURE, "ciphertext": "v1:AA=="}


def state_of(*resources: dict) -> State:
    return State({"deployment": {"resources": [*resources]}})


@pytest.mark.parametrize("file", sorted(RELEASED.glob("*/*.json")), ids=lambda file: f"{file.parent.name}-{file.stem}")
def test_each_stored_state_opens_whole_and_a_second_migration_changes_nothing(file: Path) -> None:
    export = json.loads(file.read_text())
    state = State(export)
    assert export == json.loads(file.read_text()), "the export is shared by all readers"
    for resource, entry in zip(state.resources, export["deployment"]["resources"], strict=True):
        for side in ("inputs", "outputs"):
            properties = getattr(resource, side)
            assert properties.keys() >= entry.get(side, {}).keys()
            assert migrate_properties(resource.kind, properties) == properties
    assert state.host_keys.keys() == {host.name for host in state.fleet.hosts.values() if host.purpose != "free"}
    assert read_plan(state.plan_inputs, state.fleet).fleet.hosts.keys() == state.fleet.hosts.keys()


def test_the_secrets_of_format_1_are_a_map_like_those_of_today() -> None:
    state = State(json.loads((RELEASED / "4067d1b" / "services.json").read_text()))
    assert state.fleet.clusters["blue"].workloads["secrets"] == {"db-password": None}


@pytest.mark.parametrize(
    ("stored", "added"),
    [
        ({"unsettled": ["shop_db"]}, {"unsettled": {"shop_db": "volume shop_db is bound to its current copy again"}}),
        ({"unsettled": {"shop_db": "moves"}}, {}),
        ({"begun": True}, {"unfinished": ["shop", "wiki"]}),
        ({"begun": True, "unfinished": []}, {}),
        ({}, {}),
    ],
)
def test_outputs_of_docker_stacks_have_one_form(stored: dict, added: dict) -> None:
    outputs = {"stacks": {"shop": "1", "wiki": "1"}, **stored}
    assert state_of({"type": f"{OURS}DockerStacks", "outputs": outputs}).outputs("DockerStacks") == [outputs | added]


@pytest.mark.parametrize(
    ("kind", "key"), [("AppliedSettings", "settings"), ("BootService", "images"), ("DockerStacks", "unsettled")]
)
def test_an_encrypted_value_stays(kind: str, key: str) -> None:
    assert migrate_properties(kind, {key: ENCRYPTED}) == {key: ENCRYPTED}


def test_a_resource_of_the_user_is_neither_taken_for_ours_nor_revealed() -> None:
    secret = {**SIGNATURE, "plaintext": '"hidden"'}
    entries = [
        {"type": f"pulumi-python:dynamic/{module}:HostReady", "outputs": {"host": module, "host_key": secret}}
        for module in ("acme", "metalswarm")
    ]
    assert [state_of(entry).has_secrets for entry in entries] == [False, True]
    state = State.revealed({"deployment": {"resources": entries}})
    assert (state.host_keys, state.resources[0].outputs) == ({"metalswarm": "hidden"}, {})


def test_old_lines_of_a_journal_hide_no_change(tmp_path: Path) -> None:
    """Format 1 has the names of hosts as keys."""
    data = DataFolder.of(tmp_path, "shop/prod")
    change = {
        "id": "n1",
        "provider": "providers.power:PowerProvider",
        "operation": "create",
        "ended": True,
        "props": {},
    }
    data.journal.parent.mkdir(parents=True)
    data.journal.write_text("\n".join(map(json.dumps, [{"format": "in no pool"}, {"id": "in no pool"}, change])))
    assert [change.provider for change in read_journal(data).values()] == ["metalswarm.providers.power:PowerProvider"]


def test_waits_in_a_log_of_format_2_have_the_present_wording() -> None:
    (operations,) = read_logs(RELEASED / "70effa7" / "data" / "updates" / "team.prod")
    waits = [line for operation in operations for _, line in operation.progress if "waiting" in line]
    assert waits
    assert [line for line in waits if "waiting until " not in line] == []
