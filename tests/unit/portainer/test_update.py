"""Host that has the data of Portainer's server."""

from metalswarm.model.node import Node
from metalswarm.model.task import Task
from metalswarm.portainer.update import data_host
from tests.docker_entries import plain_service

NODES = [Node(f"id{n}", f"n{n}") for n in (1, 2)]


def service(*constraints):
    return plain_service("s", "portainer", 1, *constraints)


def task(node, created):
    return Task(
        id="t", service="s", slot=1, node=node, state="shutdown", wanted="shutdown", created=created, message=""
    )


def test_the_constraint_of_the_settings_names_the_host():
    assert data_host(service("node.labels.metalswarm.host == n1"), [task("id2", "2026-01-02")], NODES) == "n1"


def test_a_stack_that_was_deployed_by_hand_has_its_data_where_it_ran_last():
    tasks = [task("id1", "2026-01-01"), task("id2", "2026-01-02"), task("gone", "2026-01-03")]
    assert data_host(service("node.role == manager"), tasks, NODES) == "n2"
    assert data_host(service("node.role == manager"), [], NODES) is None
