"""`pulumi up`, `refresh` and `destroy` without a single variable of `.envrc`, on imitated hosts that wait as real ones.

An empty PULUMI_PARALLEL gives Pulumi's default of 4 operations a processor.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Outcome, Project
from tests.unit.small_fleet import document

pytestmark = pytest.mark.engine

PLAIN = {"PULUMI_CONTINUE_ON_ERROR": "", "PULUMI_PARALLEL": "", "PULUMI_SKIP_CHECKPOINTS": ""}


def settings(workers: int) -> dict[str, Any]:
    """Return settings of a cluster with three managers."""
    wanted = document()
    wanted["clusters"]["blue"].update(managers=["m1", "m2", "m3"], backup={"automatic": False})
    usual = {"purpose": "swarm", "cluster": "blue", "generation": 1}
    web = [f"w{number}" for number in range(1, workers + 1)]
    wanted["pools"] = {"core": {**usual, "hosts": ["m1", "m2", "m3"]}, "web": {**usual, "hosts": web}}
    return wanted


@pytest.fixture
def stack(tmp_path: Path, pulumi_bin: Path) -> Project:
    stack = create_stack(tmp_path / "project", pulumi_bin)
    stack.environment |= PLAIN
    return stack


def configure(stack: Project, wanted: dict[str, Any]) -> None:
    hosts = [host for pool in wanted["pools"].values() for host in pool["hosts"]]
    facts = {host: {"address": f"10.0.1.{i}", "bmc": f"10.9.1.{i}", "blank": True} for i, host in enumerate(hosts, 1)}
    defaults = {"ssh": {"user": "root"}, "bmc": {"protocol": "ipmi", "credentials": "default"}}
    (stack.folder / "inventory.yaml").write_text(json.dumps({"defaults": defaults, "hosts": facts}))
    stack.config({"metalswarm:fleet": json.dumps(wanted)})


def warnings(outcome: Outcome) -> list[str]:
    return [event["message"].strip() for event in outcome.diagnostics("warning")]


@pytest.mark.parametrize("parallel", ["", "4"])
def test_a_cluster_of_five_hosts_lives_without_any_variable(stack: Project, parallel: str) -> None:
    stack.environment["PULUMI_PARALLEL"] = parallel
    configure(stack, settings(workers=1))
    (told,) = warnings(stack.up().expect())
    assert told.startswith("PULUMI_CONTINUE_ON_ERROR is not set")
    configure(stack, settings(workers=2))
    stack.up().expect()
    assert len(json.loads((stack.folder / "world.json").read_text())["nodes"]) == 5
    assert set(stack.refresh().expect().changes) == {"same"}
    assert set(stack.up().expect().changes) == {"same"}
    stack.destroy().expect()
    assert stack.resources() == {}


def test_hosts_that_wait_for_their_slot_leave_room_for_the_one_that_is_reinstalled(stack: Project) -> None:
    """More hosts wait than the engine has places."""
    stack.environment["PULUMI_PARALLEL"] = "4"
    wanted = settings(workers=0)
    names = [f"e{number}" for number in range(1, 7)]
    engines = {"purpose": "docker", "hosts": names, "generation": 1}
    del wanted["clusters"], wanted["consul"]
    configure(stack, {**wanted, "pools": {"engines": engines}})
    stack.up().expect()
    configure(stack, {**wanted, "pools": {"engines": {**engines, "generation": 2}}})
    told = warnings(stack.up(timeout=200).expect())
    assert "so 4 of 6 hosts are changed together" in told[0]
    hosts = json.loads((stack.folder / "world.json").read_text())["hosts"]
    assert {name: host["installs"] for name, host in hosts.items()} == dict.fromkeys(names, 2)


def test_a_refresh_and_a_destroy_follow_the_settings_of_today(stack: Project) -> None:
    wanted = settings(workers=0)
    del wanted["clusters"], wanted["consul"]
    wanted["pools"] = {"spare": {"purpose": "ready", "hosts": ["r1"], "generation": 1}}
    configure(stack, wanted)
    stack.up().expect()
    configure(stack, {**wanted, "limits": {"destroy": "refuse"}})
    assert "limits.destroy: refuse forbids destroying" in stack.destroy().expect(ok=False).output
    configure(stack, wanted)
    del stack.environment["PULUMI_CONTINUE_ON_ERROR"]
    stack.destroy().expect()
