"""The nodes that need an image before a drain."""

from metalswarm.model.task import Task
from metalswarm.swarm.image_supply.prefetch import likely_nodes
from tests.unit.swarm.test_advice import node, service

NODES = [node(f"n{i}", tier="web" if i else "db") for i in range(500)]


def task(name: str, host: str) -> Task:
    return Task(f"{name}.{host}", name, 1, host, "running", "running", "1")


TASKS = [task("web", "drained"), task("web", "n1"), *(task("other", one.id) for one in NODES[6:])]


def test_only_the_idlest_nodes_that_fit_need_the_image() -> None:
    found = likely_nodes(service("web", "node.labels.tier == web"), NODES, TASKS, "drained")
    assert [one.id for one in found] == ["n2", "n3", "n4", "n5"]


def test_any_node_may_get_a_service_whose_port_is_taken_on_the_idle_ones() -> None:
    assert len(likely_nodes(service("web", port=80), NODES, TASKS, "drained")) == 500


def test_no_node_needs_the_image_of_a_service_that_waits_for_its_host() -> None:
    assert likely_nodes(service("web", "node.hostname == drained"), NODES, TASKS, "drained") == []
