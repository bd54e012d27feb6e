"""Counting the replicas of a service with a minimum. tests/simulator/test_min_replicas.py runs whole updates."""

from dataclasses import replace

import pytest

from metalswarm.cluster.statement import Statement
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health, live_tasks, replicas_by_host
from metalswarm.model.service_state import Phase, ServiceState
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.redundancy.count import Redundancy, hosts_beyond_minimum
from tests.docker_entries import plain_service

HEALTHY, UNKNOWN, STARTING = Health.HEALTHY, Health.UNKNOWN, Health.STARTING
FAILING, UNLISTED, MISSING, AWAY = Health.FAILING, Health.UNLISTED, Health.MISSING, Health.AWAY
GLOBAL = plain_service("s", "db", None, "node.role==worker")
REPLICATED = GLOBAL.scaled(2)
N1, N2 = (Node(f"id-{host}", host, "worker") for host in ("n1", "n2"))
RUNNING = Task("t", "s", 0, N1.id, "running", "running", "9")


def count(*states, minimum=1, **more):
    """Return a service whose replicas on n1, n2 and so on have these states."""
    return Redundancy(GLOBAL, minimum, {f"n{at}": state for at, state in enumerate(states, 1)}, **more)


@pytest.mark.parametrize(
    ("others", "is_updating", "needed"), [(1, False, True), (2, False, False), (2, True, True), (3, True, False)]
)
def test_a_running_update_of_swarm_takes_one_more_replica(others, is_updating, needed):
    assert count(HEALTHY, *[HEALTHY] * others, minimum=2, is_updating=is_updating).needs("n1") is needed


@pytest.mark.parametrize("other", Health)
def test_only_a_healthy_replica_stands_in_for_another(other):
    assert count(HEALTHY, other).holds_without("n1") is (other is HEALTHY)
    assert count(HEALTHY, other).has_spare is (other is HEALTHY)


def test_a_replica_is_needed_unless_it_is_known_to_be_broken():
    assert {own for own in Health if count(own, MISSING).needs("n1")} == {HEALTHY, UNKNOWN, FAILING}


@pytest.mark.parametrize(
    ("own", "last_beside"),
    [
        *((own, {UNKNOWN, STARTING, MISSING, AWAY}) for own in (HEALTHY, FAILING, UNLISTED)),
        (STARTING, {UNKNOWN, MISSING, AWAY}),
        (MISSING, set()),
    ],
)
def test_a_replica_is_the_last_if_no_other_is_as_good(own, last_beside):
    assert {other for other in Health if count(own, other).is_last("n1")} == last_beside


def test_an_unlisted_replica_is_not_restarted_if_it_is_the_last_or_would_not_return():
    assert count(UNLISTED, HEALTHY, STARTING).under_way == {"n1", "n3"}
    assert count(UNLISTED, HEALTHY, can_restart=False).under_way == set()
    assert count(UNLISTED, MISSING).under_way == set()


def test_waiting_helps_only_while_a_replica_may_become_healthy():
    assert {other for other in Health if count(HEALTHY, other).is_catching_up()} == {STARTING, FAILING, UNLISTED}
    assert count(HEALTHY, MISSING, is_updating=True).is_catching_up()
    assert [count(HEALTHY, AWAY).is_catching_up([host]) for host in ("n1", "n2")] == [False, True]


@pytest.mark.parametrize("ailing", [STARTING, FAILING, MISSING])
def test_below_the_minimum_the_advice_keeps_every_replica_that_may_have_the_data(ailing):
    assert "Do not restart, remove or reinstall n1, n2," in count(HEALTHY, ailing, AWAY, minimum=2).cure
    assert count(HEALTHY, ailing).cure.startswith("repair the replica of db on n2,")


def test_the_advice_is_to_wait_only_if_all_ailing_replicas_advance():
    advancing = Checkup("t", "db", "n1", STARTING, marks=frozenset({1, 2}))
    standing = Checkup("u", "db", "n2", STARTING)
    assert count(STARTING, checkups=[advancing]).cure.startswith("wait until the replica of db on n1")
    assert "Do not restart" in count(STARTING, STARTING, checkups=[advancing, standing]).cure


def test_the_advice_for_replicas_that_need_no_repair():
    stating = Checkup("t", "db", "n1", FAILING, Statement(condition="has diverged", cure="rewind it"))
    assert count(FAILING, checkups=[stating]).cure == "rewind it"
    assert count(UNLISTED, MISSING).cure.startswith("run `metalswarm status`")
    assert count(HEALTHY, minimum=2).cure == "add a host that can run db"
    assert count(UNKNOWN, AWAY).cure == "add a host that can run db, or return n1, n2 to service"


@pytest.mark.parametrize(
    ("task", "node", "counts"),
    [
        ({}, {}, True),
        ({"wanted": "ready"}, {}, True),
        ({}, {"availability": "pause"}, True),
        ({"wanted": "shutdown"}, {}, False),
        ({"service": "other"}, {}, False),
        ({"node": ""}, {}, False),
        ({}, {"availability": "drain"}, False),
        ({}, {"wanted_role": "manager"}, False),
    ],
)
def test_a_task_that_swarm_is_about_to_stop_does_not_count(task, node, counts):
    swarm = Snapshot([GLOBAL], [replace(RUNNING, **task)], [replace(N1, **node)])
    assert [*live_tasks(GLOBAL, swarm).values()] == ["n1"] * counts


def replicas_of(service, tasks, nodes, containers):
    return replicas_by_host(service, Snapshot([service], tasks, nodes), containers)


def test_only_a_global_service_lacks_a_replica_on_each_host_that_fits():
    nodes = [N1, replace(N2, availability="pause"), Node("id-n3", "n3", "manager")]
    assert replicas_of(GLOBAL, [], nodes, {}) == {"n1": MISSING, "n2": AWAY}
    assert replicas_of(REPLICATED, [], nodes, {}) == {}


@pytest.mark.parametrize(
    ("state", "answers", "health"),
    [
        ("running", {"t": HEALTHY}, HEALTHY),
        ("running", {"t": FAILING}, FAILING),
        ("running", {}, UNKNOWN),
        *((state, {"t": HEALTHY}, STARTING) for state in ("assigned", "accepted", "preparing", "ready", "starting")),
        ("failed", {"t": HEALTHY}, MISSING),
    ],
)
def test_a_replica_is_healthy_only_if_swarm_and_its_host_agree(state, answers, health):
    assert replicas_of(GLOBAL, [replace(RUNNING, state=state)], [N1], answers) == {"n1": health}


def after(*states, now="starting", **differences):
    """Return the state of n1's replica after earlier tasks, which the managers list with the newest first."""
    ended = replace(RUNNING, wanted="shutdown", **differences)
    earlier = [replace(ended, id=f"t{at}", state=state, created=str(at)) for at, state in enumerate(states)]
    return replicas_of(GLOBAL, [replace(RUNNING, state=now), *earlier[::-1]], [N1], {"t": HEALTHY})["n1"]


def test_a_starting_replica_is_given_up_only_after_three_failures_of_its_own_in_a_row():
    failures = ("failed", "rejected", "failed")
    assert after("shutdown", *failures) is MISSING
    assert after(*failures, now="running") is HEALTHY
    assert after(*failures[1:]) is STARTING
    assert after(*failures, "shutdown") is STARTING
    assert after(*failures, node=N2.id) is STARTING
    assert after(*failures, service="other") is STARTING


@pytest.mark.parametrize(
    ("phase", "minimum", "hosts"),
    [(Phase.STARTS, 1, ["n2"]), (Phase.STARTS, 2, []), (Phase.STARTS, 0, []), (Phase.FAILS, 1, [])],
)
@pytest.mark.parametrize("wanted", ["ready", "running"])
def test_a_starting_replica_is_passed_over_only_if_the_others_keep_the_minimum(phase, minimum, hosts, wanted):
    former = replace(RUNNING, state="failed", wanted="shutdown")
    tasks = [RUNNING, former, replace(RUNNING, node=N2.id, state="preparing", wanted=wanted)]
    assert hosts_beyond_minimum(ServiceState(phase, running=1), minimum, tasks, [N1, N2]) == hosts
