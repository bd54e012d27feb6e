"""Portainer's list of agents, compared with the swarm."""

from dataclasses import replace

import pytest

from metalswarm.model.node import Role
from metalswarm.portainer.api import Agent
from metalswarm.portainer.health import ConsoleHealth, compare_agents, serving_nodes
from tests.unit.small_fleet import small_fleet
from tests.unit.swarm.test_patience import node

MANAGER = replace(node("n1"), name="n1.example.net", wanted_role=Role.MANAGER.value)
WORKER = replace(node("n2"), wanted_role=Role.WORKER.value, voter=False)
ON_MANAGER, ON_WORKER = Agent("n1.example.net", "manager"), Agent("n2", "worker")


@pytest.mark.parametrize(
    ("agents", "fault"),
    [
        ([ON_MANAGER, ON_WORKER], ""),
        ([ON_MANAGER], "Portainer has no contact with its agent on n2"),
        ([ON_MANAGER, Agent("n2", "manager")], "Portainer has an outdated role for n2"),
        ([ON_MANAGER, Agent("n2", "manager"), ON_WORKER], "Portainer has an outdated role for n2"),
    ],
)
def test_a_missing_agent_and_an_old_role_are_faults(agents, fault):
    assert ConsoleHealth(compare_agents(agents, [MANAGER, WORKER])).fault == fault


@pytest.mark.parametrize("change", [{"state": "down"}, {"availability": "drain"}, {"name": "stranger", "labels": {}}])
def test_only_members_in_service_need_an_agent(tmp_path, change):
    fleet = small_fleet(tmp_path)
    assert serving_nodes(fleet, fleet.clusters["blue"], [MANAGER, replace(WORKER, **change)]) == [MANAGER]
