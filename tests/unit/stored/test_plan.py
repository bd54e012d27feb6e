"""Plans in the states of earlier releases, against the settings of the same update."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from metalswarm.cluster.fleet_plan import FleetPlan, dissolved, held_leavers, is_same_plan, judge_clusters
from metalswarm.settings.codec import encode, unpack
from metalswarm.settings.spec import Fleet
from metalswarm.stored.plan import read_plan
from tests.unit.docs.markdown import CHECKOUT
from tests.unit.small_fleet import document, small_fleet


def released(name: str) -> tuple[dict[str, Any], Fleet]:
    """Return the plan and all settings in the state of release 4067d1b."""
    state = json.loads((CHECKOUT / "tests" / "released" / "4067d1b" / f"{name}.json").read_text())
    inputs = {one["type"].split(":")[-1]: one.get("inputs", {}) for one in state["deployment"]["resources"]}
    return inputs["FleetPlan"], unpack(Fleet, inputs["AppliedSettings"]["settings"])


def test_the_plan_of_a_release_is_that_of_its_settings() -> None:
    stored, fleet = released("dev")
    assert is_same_plan(read_plan(stored, fleet), FleetPlan.of(fleet))


def test_its_services_are_known_as_resources() -> None:
    stored, fleet = released("services")
    plan = read_plan(stored, fleet)
    assert (plan.registered, plan.unconverted) == ({"blue": ("web",)}, ("blue",))
    assert not is_same_plan(plan, FleetPlan.of(fleet)), "the update turns them into a Docker stack"


def test_unsafe_changes_are_refused_in_the_first_update_after_a_release() -> None:
    stored, fleet = released("dev")
    raised = {name: replace(fleet.hosts[name], generation=2) for name in ("n1", "n2")}
    now = replace(fleet, hosts={**fleet.hosts, **raised})
    (judged,) = judge_clusters(read_plan(stored, now), FleetPlan.of(now)).values()
    assert "2 of 3 Swarm managers would be removed or reinstalled in one update (n1, n2)" in {
        refusal.reason.partition(", and")[0] for refusal in judged.refused
    }
    gone = replace(fleet, clusters={}, hosts={})
    assert [cluster.name for cluster in dissolved(read_plan(stored, gone).fleet, gone)] == ["blue"]


# As stored between release 4067d1b and the next one: n2 is on hold, n3 is lost, and both had generation 2.
MEMBER = {"manager": True, "consul_server": True, "container_manager": True, "generation": 2.0}
LATER = {
    "owner": "shop/prod",
    "clusters": {
        "blue": {
            "spec": None,
            "membership": {
                "members": {
                    "n1": {**MEMBER, "address": "10.0.0.1", "down": False},
                    "n2": {**MEMBER, "address": "10.0.0.2", "down": True, "held": True, "rack": "r1"},
                    "n3": {**MEMBER, "address": "10.0.0.3", "down": True},
                }
            },
            "stacks": {"shop": "1"},
        }
    },
    "hosts": {
        **{
            name: {"assignment": "blue", "last": "ManagerNode", "on_leave": "keep", "generation": 1.0}
            for name in ("n1", "n2", "n3")
        },
        "n4": {"assignment": "docker", "last": "DockerEngine", "on_leave": "keep", "generation": 1.0},
        "n5": {"assignment": "free", "last": "Power", "on_leave": "off", "generation": 1.0},
    },
}


@pytest.fixture
def later(tmp_path: Path) -> tuple[dict[str, Any], Fleet]:
    """Return a later plan and its settings."""
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = ["n1", "n2", "n3"]
    wanted["pools"] = {
        "core": {"cluster": "blue", "hosts": ["n1", "n2", "n3"], "generation": 1},
        "engines": {"purpose": "docker", "hosts": ["n4"], "generation": 1},
        "spare": {"purpose": "free", "hosts": ["n5"], "generation": 1, "power": "off", "on_leave": "off"},
    }
    fleet = small_fleet(tmp_path, wanted, n2={"hold": "RMA", "rack": "r1"}, n3={"lost": True})
    stored = json.loads(json.dumps(LATER))
    stored["clusters"]["blue"]["spec"] = encode(fleet.clusters["blue"])
    return stored, fleet


def test_roles_holds_and_installed_generations_are_read(later) -> None:
    stored, fleet = later
    wanted = FleetPlan.of(fleet, stacks={"blue": {"shop": "1"}})
    plan = read_plan(stored, fleet)
    assert plan.generations == {"n1": 2, "n2": 2, "n3": 2}
    assert is_same_plan(replace(plan, generations={}), wanted)


def test_a_host_on_hold_does_not_leave_a_stored_cluster_unnoticed(later) -> None:
    stored, fleet = later
    spare = {"n2": fleet.hosts["n2"]}
    now = replace(fleet, hosts={name: host for name, host in fleet.hosts.items() if name != "n2"}, unmanaged=spare)
    (refused,) = held_leavers(read_plan(stored, now).fleet, now)
    assert refused.startswith("n2 is on hold, so it cannot leave the cluster blue")
