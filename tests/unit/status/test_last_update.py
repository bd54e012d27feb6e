"""Settings of the last update, out of a stack's state, beside edited ones."""

import base64
import json
import zlib
from pathlib import Path
from typing import Any

import pytest

from metalswarm.commands.status.last_update import (
    DeployedService,
    compared_fleet,
    deployed_services,
)
from metalswarm.settings.codec import pack, plain_values
from metalswarm.settings.spec import Fleet
from metalswarm.stored.state import State
from tests.unit.docs.markdown import CHECKOUT
from tests.unit.small_fleet import document, small_fleet


def state_of(fleet: Fleet) -> State:
    return state_with(pack(fleet))


def state_with(settings: str) -> State:
    plan = {"type": "pulumi-python:dynamic/metalswarm:FleetPlan", "inputs": {"settings": settings}}
    return State({"version": 3, "deployment": {"resources": [plan]}})


def edited(**changes: Any) -> dict[str, Any]:
    wanted = document()
    for path, value in changes.items():
        *parents, last = path.split("__")
        into = wanted
        for key in parents:
            into = into[key]
        into[last] = value
    return wanted


@pytest.mark.parametrize(
    ("wanted", "facts", "told"),
    [
        (document(), {}, ""),
        (edited(pools__core__hosts=["n1", "n2", "n5"]), {}, "(hosts n5)"),
        (edited(pools__core__hosts=["n1"]), {}, "(hosts n1, n2; clusters blue)"),  # a keeper of backups leaves
        (edited(pools__core__labels={"tier": "web"}), {}, "(hosts n1, n2)"),
        (edited(clusters__blue__identity={"join": 2}), {}, "(hosts n1; clusters blue)"),  # keys of its backups
        (edited(docker__version="24.*", pools__spare__power="on"), {}, "(hosts n4; docker)"),
        (document(), {"n3": {"address": "10.0.0.33"}}, "(hosts n3)"),
        (edited(deadlines={"boot": 60}), {}, ""),
        (edited(clusters__blue__stacks={"shop": "shop.yml"}), {}, "(services of blue)"),
        (edited(clusters__blue__safe_updates=False), {}, "(services of blue)"),
    ],
)
def test_what_differs_is_named_and_the_hosts_are_those_of_the_last_update(
    tmp_path: Path, wanted: dict[str, Any], facts: dict[str, Any], told: str
) -> None:
    last = small_fleet(tmp_path)
    now = small_fleet(tmp_path, wanted, **facts)
    fleet, line = compared_fleet(now, state_of(last))
    assert fleet == (last if told else now)
    assert told in line
    assert bool(told) == bool(line)


def test_a_hold_counts_before_an_update_has_applied_it(tmp_path: Path) -> None:
    last = small_fleet(tmp_path)
    fleet, line = compared_fleet(small_fleet(tmp_path, n2={"hold": "RMA 4711"}), state_of(last))
    assert (fleet.hosts["n2"].hold, fleet.hosts["n1"].hold) == ("RMA 4711", None)
    assert "(hosts n2)" in line


def test_another_host_key_in_the_inventory_counts_before_an_update_has_applied_it(tmp_path: Path) -> None:
    key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBYWDaj73lhUnC/S10CIBX0xbcPUJ04nxiSPfw2JH+xg"
    last = small_fleet(tmp_path)
    fleet, line = compared_fleet(small_fleet(tmp_path, n2={"host_key": key, "address": "10.0.0.22"}), state_of(last))
    assert fleet.hosts["n2"].access.host_key == key
    assert fleet.hosts["n2"].access.address == last.hosts["n2"].access.address
    assert "(hosts n1, n2)" in line, "n1 sends its backups to that address"


@pytest.mark.parametrize("state", [{"version": 3, "deployment": None}, {"deployment": {"resources": []}}])
def test_a_stack_without_an_update_is_compared_with_the_files(tmp_path: Path, state: dict[str, Any]) -> None:
    files = small_fleet(tmp_path)
    fleet, line = compared_fleet(files, State(state))
    assert fleet is files
    assert line.startswith("this stack has no update yet")


def test_services_are_those_of_the_last_update_too(tmp_path: Path) -> None:
    last = small_fleet(
        tmp_path, edited(clusters__blue__stacks={"shop": "shop.yml"}, clusters__blue__identity={"join": 2})
    )
    assert compared_fleet(last, state_of(last)) == (last, "")
    fleet, line = compared_fleet(small_fleet(tmp_path), state_of(last))
    assert "(hosts n1; clusters blue)" in line
    assert fleet.clusters["blue"].stacks == last.clusters["blue"].stacks


def test_a_setting_that_is_newer_than_the_last_update_is_no_difference(tmp_path: Path) -> None:
    files = small_fleet(tmp_path)
    stored = plain_values(files)
    del stored["clusters"]["blue"]["stacks"]
    state = state_with(base64.b64encode(zlib.compress(json.dumps(stored).encode())).decode())
    assert compared_fleet(files, state) == (files, "")


def test_services_count_as_deployed_if_the_last_update_has_reached_them() -> None:
    plan = {"stacks": {"blue": {"shop": "1"}, "red": {"shop": "2"}}}
    digests = {"shop_web": "abc", "shop_agent": "def"}
    services = {"shop_web": {"deploy.replicas": "3"}, "shop_agent": {"deploy.mode": "global"}}
    shown = json.dumps({"shop": {"digest": "1", "services": services}, "wiki": {"digest": "2"}})
    resources: list[dict[str, Any]] = [{"type": "pulumi-python:dynamic/metalswarm:FleetPlan", "inputs": plan}]
    for cluster in ("blue", "red"):
        inputs = {"cluster": cluster, "stacks": {"shop": "1"}, "plan": shown}
        resources.append(
            {
                "type": "pulumi-python:dynamic/metalswarm:DockerStacks",
                "inputs": inputs,
                "outputs": {**inputs, "deployed": digests},
            }
        )
    state = State({"deployment": {"resources": resources}})
    assert deployed_services(state) == {
        "blue": {"shop_web": DeployedService("abc", 3), "shop_agent": DeployedService("def")}
    }


def test_a_state_of_a_release_has_its_settings_and_docker_stacks() -> None:
    for release in CHECKOUT.glob("tests/released/*/dev.json"):
        state = State(json.loads(release.read_text()))
        fleet = state.fleet
        assert fleet
        assert set(fleet.hosts) == {"n1", "n2", "n3", "n4", "n5", "n6"}
        deployed = {cluster: set(services) for cluster, services in deployed_services(state).items()}
        assert deployed == ({} if release.parent.name == "4067d1b" else {"blue": {"hello_web"}})


def test_a_stack_without_a_cluster_has_no_deployed_services() -> None:
    plan = {"type": "pulumi-python:dynamic/metalswarm:FleetPlan", "inputs": {"owner": "a/b"}}
    assert deployed_services(State({"deployment": {"resources": [plan]}})) == {}


def test_the_host_keys_are_those_of_the_present_systems() -> None:
    kind = "pulumi-python:dynamic/metalswarm:HostReady"
    old, new = ({"host": "n1", "host_key": f"ssh-ed25519 {key}"} for key in ("OLD", "NEW"))
    resources = [
        {"type": kind, "outputs": new},
        {"type": kind, "outputs": old, "delete": True},
        {"type": kind, "outputs": {"host": "n2", "pending": "broken disk"}},
    ]
    assert State({"deployment": {"resources": resources}}).host_keys == {"n1": "ssh-ed25519 NEW"}
    assert State({"deployment": None}).host_keys == {}
