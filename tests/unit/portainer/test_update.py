"""Host that has the data of Portainer's server."""

from metalswarm.portainer.update import data_host
from metalswarm.swarm.tasks.placement import NodeCandidate, Task

NODES = [NodeCandidate(id=f"id{n}", host=f"n{n}", name=f"n{n}", role="worker", open=True) for n in (1, 2)]


def service(*constraints):
    return {"Spec": {"TaskTemplate": {"Placement": {"Constraints": list(constraints)}}}}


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
