"""Overlay networks of the default size need an address for each service, task and node."""

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from tests.unit.compose.test_checks import deploy, refusals
from tests.unit.compose.test_prepare import with_docker
from tests.unit.small_fleet import document, small_fleet

LARGE = "networks: {large: {ipam: {config: [{subnet: 172.31.8.0/23}]}}}\n"


@with_docker
def test_an_overlay_with_more_tasks_than_addresses_is_refused(tmp_path):
    (problem,) = refusals(tmp_path, deploy("replicas: 252"))
    assert "has 253 addresses (/24), and its services, tasks and nodes need 254" in problem


@with_docker
@pytest.mark.parametrize(
    ("text", "swarm"),
    [
        (deploy("replicas: 251"), {}),
        (deploy("replicas: 300"), {"subnet_size": 23}),
        (LARGE + deploy("replicas: 300", "networks: [large], "), {}),
    ],
)
def test_an_overlay_that_is_large_enough_is_accepted(tmp_path, text, swarm):
    assert not refusals(tmp_path, text, swarm=swarm)


@with_docker
def test_a_full_ingress_network_is_noted(tmp_path):
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {"a": "a.yml"}
    (tmp_path / "a.yml").write_text(LARGE + deploy("replicas: 300", "networks: [large], ports: ['8080:80'], "))
    (note,) = prepare_stacks(small_fleet(tmp_path, wanted), "blue", tmp_path, {}, normalise=normalise_here).notes
    assert "has 253 addresses, and the nodes and the services with published ports need 303" in note
