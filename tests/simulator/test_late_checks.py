"""`metalswarm status` while Consul still has an old result of its check of a swarm port."""

import math

import pytest

from metalswarm.consul.register import CHECK_SECONDS, SWARM_CHECK
from tests.simulator import test_guards
from tests.simulator.connections import Consul

start = test_guards.start


@pytest.fixture
def status(monkeypatch):
    """Give a function that runs `status` while n4's check fails for some seconds, and also returns its duration."""

    def run(user, failing):
        clock, current = user.world.clock, Consul.checks
        began = clock.now

        def checks(api, name):
            return current(api, name) | ({SWARM_CHECK: False} if name == "n4" and clock.now < began + failing else {})

        monkeypatch.setattr(Consul, "checks", checks)
        return user.simulation.status(), clock.now - began

    return run


def test_a_result_from_before_the_join_is_no_fault(start, status):
    found, _ = status(start("small"), CHECK_SECONDS)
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
