"""`metalswarm status` while Consul still has an old result of its check of a swarm port."""

import math

import pytest

from metalswarm.commands.status import observe
from metalswarm.consul.api import ConsulSilent
from metalswarm.consul.register import CHECK_SECONDS, SERF_CHECK, SWARM_CHECK
from tests.simulator import test_guards
from tests.simulator.connections import Consul

start = test_guards.start


@pytest.fixture
def status(monkeypatch):
    """Give a function that runs `status` while n4's check fails for some seconds, and also returns its duration."""

    def run(user, failing, *, which=(SWARM_CHECK,), silent_after=math.inf):
        clock, current = user.world.clock, Consul.checks
        began = clock.now

        def checks(api, name):
            if clock.now >= began + silent_after:
                raise ConsulSilent("Consul's API does not answer")
            fails = name == "n4" and clock.now < began + failing
            return current(api, name) | dict.fromkeys(which if fails else (), False)

        monkeypatch.setattr(Consul, "checks", checks)
        return user.simulation.status(), clock.now - began

    return run


@pytest.mark.parametrize("which", [(SWARM_CHECK,), (SWARM_CHECK, SERF_CHECK)], ids=["join", "reboot"])
def test_an_old_result_is_no_fault(start, status, which):
    found, _ = status(start("small"), CHECK_SECONDS, which=which)
    assert found.good, found.hosts["n4"].consul


def test_a_check_that_fails_again_is_a_fault(start, status):
    found, seconds = status(start("small"), math.inf)
    assert (found.good, found.hosts["n4"].consul.state) == (False, "client, node not passing")
    assert CHECK_SECONDS < seconds < 2 * CHECK_SECONDS


def test_status_does_not_wait_for_a_passing_check(start, status):
    assert status(start("small"), 0)[1] < 1


def test_status_does_not_wait_for_a_host_on_hold(start, status):
    user = start("small")
    user.play("hold n4")
    assert status(user, math.inf)[1] < 1


@pytest.mark.parametrize("delay", [12, 28])
def test_an_old_result_is_no_fault_if_the_swarm_answers_slowly(start, status, monkeypatch, delay):
    user = start("small")
    monkeypatch.setattr(observe, "observe_volumes", lambda *_: user.world.clock.spend(delay) or ())
    found, _ = status(user, delay + CHECK_SECONDS)
    assert found.good, found.hosts["n4"].consul


def test_a_slow_cluster_does_not_spend_its_last_seconds_on_the_wait(start, status, monkeypatch):
    user = start("small")
    monkeypatch.setattr(observe, "observe_volumes", lambda *_: user.world.clock.spend(39) or ())
    assert 39 <= status(user, math.inf)[1] < 40


@pytest.mark.parametrize(
    ("seconds", "n1", "n4"), [(1, "leader", "client, node not passing"), (0, "no answer", "no answer")]
)
def test_consuls_last_answer_counts_if_it_falls_silent(start, status, seconds, n1, n4):
    found, _ = status(start("small"), math.inf, silent_after=seconds)
    assert (found.hosts["n1"].consul.state, found.hosts["n4"].consul.state) == (n1, n4)
