"""After an election, Swarm calls a starting task running, and never adds it to its DNS."""

import pytest

from metalswarm.swarm.health import tasks as health
from tests.simulator import test_guards
from tests.simulator.replicated import SERVICE, healthy_hosts
from tests.simulator.swarm import Swarm

start = test_guards.start
WORKERS = {"n2", "n3", "n4"}
UNLISTED = "its task on n4 is missing from Swarm's DNS"


@pytest.fixture(params=["0", "2"], ids=["any service", "with a minimum"])
def user(start, request):
    user = start("small")
    user.succeeds("remove-stack a; replicated node.labels.tier == web; up")
    user.succeeds(f"minimum {request.param}; up")
    return user


@pytest.fixture
def election(user, monkeypatch):
    """Elect a leader as soon as the next task waits for its health check. Give the IDs of the tasks that this hits."""
    hit, execute = [], Swarm._execute

    def execute_and_elect(swarm, task, host):
        execute(swarm, task, host)
        if task.state == "starting" and not hit:
            hit.append(task.id)
            swarm._set(task, state="running", updates=False)

    monkeypatch.setattr(Swarm, "_execute", execute_and_elect)
    return hit


def tasks(user):
    return {host.name: one.task for host, one in user.world.containers(SERVICE)}


def unlist(user, host="n4"):
    user.world.hosts[host].containers[tasks(user)[host]].is_listed = False


def test_a_release_restarts_the_task(user, election):
    user.succeeds("minimum 0; pg-version; up")
    assert healthy_hosts(user.world) == WORKERS
    assert election[0] not in tasks(user).values()
    assert user.simulation.status().good


def test_a_rollout_restarts_the_task(user, election):
    user.succeeds("reboot web; up")
    assert healthy_hosts(user.world) == WORKERS
    assert election[0] not in tasks(user).values()


def test_a_rollout_does_not_count_on_such_a_task_of_another_host(user):
    unlist(user)
    user.succeeds("reboot web; up")
    assert healthy_hosts(user.world) == WORKERS


def test_status_names_the_task_and_its_advice_restarts_no_other_one(user):
    unlist(user)
    before = tasks(user)
    (problem,) = user.simulation.status().stacks[0].faults()
    assert UNLISTED in problem.text
    assert problem.next_step().startswith("run `pulumi up --refresh`")

    lines = user.simulation.up(preview=True, refresh=True).report.lines
    assert f"service {SERVICE} restarts in whole or in part, because a task is missing" in "\n".join(lines)
    user.succeeds("up refresh")

    assert [host for host, task in tasks(user).items() if task != before[host]] == ["n4"]
    assert user.simulation.status().good


def test_the_release_of_another_stack_only_warns_of_it(user):
    unlist(user)
    before = tasks(user)
    user.play("add-stack a")
    outcome = user.simulation.up()
    assert not outcome.errors
    assert tasks(user) == before
    assert UNLISTED in "\n".join(outcome.warnings)


def test_the_last_replica_is_not_restarted_and_no_advice_says_so(start):
    user = start("small")
    user.succeeds("remove-stack a; replicated node.labels.tier == web; up; minimum 2; up; die n2; die n3")
    unlist(user)
    before = tasks(user)["n4"]
    advice = " ".join(problem.next_step() for problem in user.simulation.status().stacks[0].faults())
    assert ("may have the only current data" in advice, "restarts that task" in advice) == (True, False)

    user.simulation.up(refresh=True)
    assert tasks(user)["n4"] == before


def test_replicas_that_are_all_outside_the_dns_never_stop_together(start, monkeypatch):
    user = start("small")
    user.succeeds("remove-stack a; replicated node.labels.tier == web; up; minimum 2; up")
    for host in WORKERS:
        unlist(user, host)
    left, stop = [], health._stop_container

    def stop_and_count(*arguments):
        has_stopped = stop(*arguments)
        left.append(len(tasks(user)))
        return has_stopped

    monkeypatch.setattr(health, "_stop_container", stop_and_count)
    user.succeeds("up refresh")
    assert (len(left), min(left) > 0, healthy_hosts(user.world)) == (3, True, WORKERS)
