"""A rollout goes on only when the services run elsewhere, and when the changed host is back in Swarm and Consul."""

import math

import pytest

from metalswarm.consul.register import CHECK_SECONDS, SWARM_CHECK
from tests.simulator import test_guards
from tests.simulator.connections import Consul

start = test_guards.start


@pytest.fixture
def critical_after_boot(monkeypatch):
    """Give a function after which Consul's check of each booted host's swarm port fails for some seconds."""

    def arrange(user, seconds):
        boots, real, opened = user.boots(), Consul.checks, {}

        def checks(api, name):
            states, now = real(api, name), user.world.clock.now
            if states[SWARM_CHECK] and user.boots()[name] > boots[name]:
                states[SWARM_CHECK] = now >= opened.setdefault(name, now) + seconds
            return states

        monkeypatch.setattr(Consul, "checks", checks)

    return arrange


def test_a_host_whose_check_stays_critical_stops_the_rollout(start, critical_after_boot):
    user = start("small")
    boots = sum(user.boots().values())
    critical_after_boot(user, math.inf)
    assert "Consul's check swarm-gossip is critical" in user.fails("reboot web; up")
    assert sum(user.boots().values()) == boots + 1


def test_a_closed_port_stops_the_rollout_before_consul_has_noticed_it(start):
    assert "port 7946/tcp is closed" in start("small").fails("fail gossip n3; daemon; up")


def test_a_new_node_whose_check_stays_critical_fails_the_update(start, critical_after_boot):
    user = start("small")
    critical_after_boot(user, math.inf)
    assert "Consul reports it as down" in user.fails("add; up")


def test_only_the_agent_of_a_new_node_is_asked_to_report_its_check_at_once(start, monkeypatch):
    user, asked = start("small"), set()
    former = {*user.world.consul}
    monkeypatch.setattr("metalswarm.swarm.record.publish_service", lambda api: asked.add(api.host))
    user.play("label n4; up")
    assert not asked
    user.play("add; up")
    assert len(asked) == 1
    assert asked == {*user.world.consul} - former


@pytest.mark.parametrize("edit", ["reboot web", "add"])
def test_an_update_waits_for_the_next_check(start, critical_after_boot, edit):
    user = start("small")
    critical_after_boot(user, CHECK_SECONDS)
    user.succeeds(f"{edit}; up")


def test_a_host_is_not_rebooted_while_its_service_lacks_a_replica_elsewhere(start):
    user = start("small")
    user.simulation.stacks["front"] = {"services": {"api": {"image": "api:1", "deploy": {"replicas": 4}}}}
    user.succeeds("up")
    boots, swarm = user.boots(), user.world.swarm
    (bystander,) = (swarm.tasks[box.task] for host, box in user.world.containers("front_api") if host.name == "n4")

    def crash_during_the_drain(change):
        if " drain " in change:
            del user.world.hosts["n4"].containers[bystander.id]
            user.world.on_change = None

    # The drained replica starts elsewhere, but the crashed one never runs again.
    launch, crashed = swarm._start, (bystander.service, bystander.slot)
    swarm._start = lambda task, host: "out of memory" if (task.service, task.slot) == crashed else launch(task, host)
    user.world.on_change = crash_during_the_drain
    assert "front_api: 3 of 4 run" in user.fails("reboot core; up")
    assert user.boots() == boots
