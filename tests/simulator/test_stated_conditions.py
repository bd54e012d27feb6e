"""Services that state their condition, and waits for replicas that make no progress."""

import pytest

from metalswarm.errors import SettingsError
from metalswarm.swarm.tasks import task_errors
from tests.simulator import test_guards, test_min_replicas
from tests.simulator.clock import Clock
from tests.simulator.replicated import SERVICE, VOLUME, healthy_hosts

start, user = test_guards.start, test_min_replicas.user
WAL_GONE = "metalswarm.condition: its WAL is gone\nmetalswarm.next: run `db reinit`\n"
LONE = "metalswarm.decision: there is no primary\nmetalswarm.next: run `db promote`, which may lose commits\n"
PROMOTE = f"run `metalswarm exec --host n2 {SERVICE} db promote`, which may lose commits"
COPYING = "metalswarm.progress: {copied} bytes\n"


def say(user, output, *hosts):
    for host in hosts:
        user.world.hosts[host].says = output


def tasks(user):
    return {host.name: one.task for host, one in user.world.containers(SERVICE)}


def stall_new_replicas(user, monkeypatch):
    """An installation no longer cures a replica, as when there is no primary to copy."""
    erase = type(user.world.hosts["n4"]).erase
    monkeypatch.setattr("tests.simulator.hosts.Host.erase", lambda host: (erase(host), host.faults.add("replica")))


def seconds_to_fail(user, steps):
    """Return the time from the last start of a replica to the error."""
    user.fails(steps)
    return user.world.clock.now - max(one.started_at for _, one in user.world.containers(SERVICE))


@pytest.fixture(autouse=True)
def attentive_waits(monkeypatch):
    """The simulator's waits poll less often the longer nothing changes."""
    pause = Clock.pause
    monkeypatch.setattr(Clock, "pause", lambda clock, seconds, longest=15.0: pause(clock, seconds, min(longest, 15.0)))


@pytest.mark.parametrize("fault", ["stall n4", "status"], ids=["failing check", "passing check"])
def test_status_shows_a_stated_condition_with_its_cure(user, fault):
    say(user, WAL_GONE, "n4")
    user.play(fault)
    status, cure = user.simulation.status(), f"run `metalswarm exec --host n4 {SERVICE} db reinit`"
    assert not status.good
    assert "on n4: its WAL is gone" in status.problems[0].text
    assert status.next_step == cure
    (service,) = status.to_dict()["stacks"][0]["services"]
    assert service["conditions"] == [
        {"host": "n4", "condition": "its WAL is gone", "decision": False, "next_step": cure}
    ]


def test_a_decision_comes_before_other_conditions_and_before_a_dead_host(user):
    say(user, WAL_GONE, "n3")
    say(user, LONE, "n2")
    user.play("die n4; stall n2; stall n3")
    assert user.simulation.status().next_step.startswith(PROMOTE)


def test_a_host_that_is_only_off_is_switched_on_before_a_decision_that_loses_data(user):
    say(user, LONE, "n2")
    user.play("off n3; off n4; stall n2")
    assert "it switches n3, n4 on" in user.simulation.status().next_step


def test_a_host_that_has_left_the_swarm_does_not_delay_a_decision(user):
    say(user, LONE, "n2")
    user.play("off n4; stall n2; stall n3")
    user.world.swarm.remove_node(user.world.swarm.nodes[user.world.hosts["n4"].node])
    assert user.simulation.status().next_step.startswith(PROMOTE)


def test_no_statement_is_shown_if_its_secrets_are_unknown(user, monkeypatch):
    def refuse(*_):
        raise SettingsError(["Compose is missing; run `metalswarm init --setup`"])

    say(user, LONE, "n2")
    monkeypatch.setattr(task_errors, "knows_stack_secrets", lambda _: False)
    monkeypatch.setattr(task_errors, "read_sources", refuse)
    status = user.simulation.status()
    assert "no primary" not in str(status.to_dict())
    assert "unknown here: Compose is missing; run `metalswarm init --setup`" in status.next_step


def test_an_update_asks_for_a_decision_at_once_and_ends_soon(user, monkeypatch):
    stall_new_replicas(user, monkeypatch)
    say(user, LONE, "n2")
    user.play("stall n2; stall n3; stall n4; reinstall n4; up")
    assert seconds_to_fail(user, "follow 1") < 200
    (error,) = user.outcome.errors
    assert error.what == f"{SERVICE} waits for a decision"
    assert "on n2, a person must decide: there is no primary" in error.seen
    assert error.next_step.startswith(PROMOTE)

    before = tasks(user)
    say(user, "", "n2")
    user.repair()
    user.succeeds("up")
    assert tasks(user) == before
    assert user.simulation.status().good


@pytest.mark.parametrize("output", ["", COPYING], ids=["silent", "same progress"])
@pytest.mark.parametrize("edit", ["reboot web", "pg-version", "remove n2"])
def test_a_wait_for_a_stuck_replica_ends_within_minutes_and_stops_nothing(user, edit, output):
    say(user, output, "n4")
    user.play("stall n4")
    before = tasks(user)
    assert seconds_to_fail(user, f"{edit}; up") < (1200 if edit == "reboot web" else 600)
    assert f"{SERVICE} made no progress for 3" in user.outcome.output
    assert "its task on n4 has been starting for" in user.outcome.output
    assert {host: tasks(user)[host] for host in ("n2", "n3")} == {host: before[host] for host in ("n2", "n3")}
    assert edit == "reboot web" or tasks(user) == before


@pytest.mark.parametrize("output", ["", COPYING], ids=["silent", "stated progress"])
def test_a_growing_copy_may_take_hours(user, monkeypatch, output):
    monkeypatch.setattr("tests.simulator.swarm.CLONE_SECONDS", 7200.0)
    say(user, output, "n4")
    user.succeeds("reinstall n4; up")
    assert len(healthy_hosts(user.world)) == 3


def test_a_first_start_that_stands_still_ends_with_its_condition_and_can_continue(start):
    user = start("small")
    user.play("remove-stack a; replicated node.labels.tier == web; stall n4")
    say(user, WAL_GONE, "n4")
    assert seconds_to_fail(user, "up") < 700 + 500
    (error,) = user.outcome.errors
    assert "2 of 3 tasks run, and it made no progress for" in error.what
    assert error.what.endswith("on n4: its WAL is gone")
    assert error.next_step.startswith(f"run `metalswarm exec --host n4 {SERVICE} db reinit`")

    before = tasks(user)
    say(user, "", "n4")
    user.repair()
    user.succeeds("up")
    assert tasks(user) == before


def test_a_replica_that_never_starts_on_a_new_system_is_accepted_only_by_force(user, monkeypatch):
    stall_new_replicas(user, monkeypatch)
    assert "`hosts.n4.on_stuck: force`" in user.fails("reinstall n4; up")
    assert "n4" in tasks(user)
    user.succeeds("force n4; up")


@pytest.mark.parametrize("output", ["", COPYING], ids=["silent", "stated progress"])
def test_status_tells_a_stuck_replica_from_a_slow_one(user, output):
    say(user, output, "n4")
    user.play("stall n4")
    user.world.clock.spend(400)
    (problem,) = user.simulation.status().problems
    assert "its task on n4 has been starting for 4" in problem.text

    user.world.hosts["n4"].faults.clear()
    user.world.hosts["n4"].containers[tasks(user)["n4"]].healthy_at = user.world.clock.alarm(3600)
    (problem,) = user.simulation.status().problems
    assert "does not advance" not in problem.text


def test_status_is_red_for_a_stuck_task_of_a_service_without_a_minimum(user):
    user.succeeds("minimum 0; up")
    user.play("stall n4")
    user.world.clock.spend(400)
    status = user.simulation.status()
    assert "does not advance" in status.problems[0].text
    assert status.next_step.startswith(f"read `metalswarm logs {SERVICE}`")


def test_no_advice_repairs_the_only_copy(user):
    user.play("die n3; die n4; stall n2")
    (problem,) = user.simulation.status().problems
    for advice in (user.fails("hold n3; hold n4; reinstall n2; up"), problem.next_step()):
        assert "repair the replica" not in advice
        assert "on_stuck" not in advice
    assert "undo the edit that reinstalls n2" in user.outcome.errors[0].next_step
    assert f"n2/{VOLUME}" not in user.outcome.errors[0].next_step


@pytest.mark.parametrize("edit", ["availability n2 drain", "pg-version"])
def test_no_advice_stops_the_last_working_replica(user, edit):
    errors = user.fails(f"stall n3; stall n4; {edit}; up")
    assert "Do not restart, remove or reinstall n2, n3, n4" in errors
    assert "anyway" not in errors


def test_status_names_the_host_that_has_lost_the_overlay_and_not_the_good_replicas(user):
    say(user, LONE, "n3")
    user.play("stall n3; stall n4")
    user.world.hosts["n2"].faults.add("overlay")
    status = user.simulation.status()
    assert [name for name, host in status.hosts.items() if not host.good] == ["n2"]
    assert "the overlay network (4789/udp) gets no answer" in status.hosts["n2"].faults["swarm"]
    assert status.next_step.startswith("run `metalswarm doctor n2`")
