"""The wait until the managers report a dead node as down."""

from types import SimpleNamespace

import pytest

from metalswarm.docker.api import EngineUnready
from metalswarm.errors import ClusterError
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.swarm.membership.nodes import await_down, prune
from metalswarm.wait import Run
from tests.docker_entries import ManagerOf


class Manager:
    """Lists one worker, whose state `at` gives for each second. Time passes only in the pauses of a wait."""

    host = "n1"

    def __init__(self, at):
        self.now, self.at, self.removed = 0.0, at, []
        self.run = Run(cancel=SimpleNamespace(wait=self.pause, is_set=lambda: False), clock=lambda: self.now)

    def pause(self, seconds):
        self.now += seconds

    def node(self, node):
        state = self.at(self.now)
        return state and {
            "ID": node,
            "Version": {"Index": 1},
            "Spec": {"Role": "worker", "Availability": "active"},
            "Description": {"Hostname": "n2"},
            "Status": {"State": state, "Addr": "192.0.2.2"},
        }

    def services(self):
        return []

    def node_remove(self, node, *, force):
        self.removed.append((node, self.at(self.now)))


def electing(now):
    raise EngineUnready(
        "refused", status=503, host="n1", tried="GET /nodes/old", seen="the swarm does not have a leader"
    )


def after_an_election(now):
    if now < 20:
        electing(now)
    return "unknown" if now < 20 + 33 else "down"


def refusal(manager, evict):
    deadline = manager.run.deadline(Deadlines(evict=evict).down)
    with pytest.raises(ClusterError) as told:
        await_down(ManagerOf(manager), "old", deadline=deadline, host="n2", next_step="switch it off")
    return told.value


@pytest.mark.parametrize("evict", [1, 30, 60])
def test_the_wait_outlasts_an_election_and_six_heartbeats(evict):
    manager = Manager(after_an_election)
    prune(ManagerOf(manager), "old", deadline=manager.run.deadline(Deadlines(evict=evict).down), host="n2")
    assert manager.removed == [("old", "down")]


@pytest.mark.parametrize(
    ("evict", "limit"), [(5, "60 s, "), (60, "60 s (deadlines.evict)"), (90, "90 s (deadlines.evict)")]
)
def test_a_node_that_still_answers_gets_the_callers_advice(evict, limit):
    error = refusal(Manager(lambda now: "ready"), evict)
    assert f"timeout after {limit}" in str(error)
    assert (error.seen, error.next_step) == ("old: it is ready at 192.0.2.2", "switch it off")


@pytest.mark.parametrize("then", [lambda now: "unknown", electing], ids=["unknown", "no leader"])
def test_a_node_is_not_called_alive_after_a_late_election(then):
    error = refusal(Manager(lambda now: "ready" if now < 10 else then(now)), 60)
    assert error.next_step.startswith("run the same command again")


def test_a_node_that_somebody_removes_meanwhile_ends_the_wait():
    manager = Manager(lambda now: "unknown" if now < 10 else None)
    prune(ManagerOf(manager), "old", deadline=manager.run.deadline(60), host="n2")
    assert (manager.removed, manager.now < 12) == ([], True)
