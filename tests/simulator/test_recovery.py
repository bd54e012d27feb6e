"""Following the advice ends in a green `status`, and the invariants notice when it does not."""

import pytest

from metalswarm.commands.status import report
from metalswarm.model.finding import UPDATE, Cure
from metalswarm.volumes.backups.backup_paths import REPOSITORY
from tests.simulator.histories import play
from tests.simulator.steps import Operator, started

# The steps, and words of the advice that cures them.
FAULTS = {
    "a database restarts in a paused pool": (
        "availability @a pause; up; image a; up",
        "pools.pause.availability: active",
    ),
    "a host that no state knows is still in Consul": ("lose-state; remove n4; up", "switch n4 off"),
    "a refused deployment has bound the volume of two replicas": (
        "replicas a 2; up; replicas a 1; place a n3; abandon n3 a; up; revert; up",
        "has a binding that its running services do not use",
    ),
    "a killed update has changed a host that is now on hold": (
        "up; label n4; up kill=1; hold n4; up; by-hand a",
        "status: run `pulumi up --refresh`",
    ),
    "the last stack is removed during an interrupted move": (
        "avoid a; up off=12:n2; remove-stack a; up",
        "add a Docker stack to blue",
    ),
    "a partition ends after a deployment by hand": ("by-hand a; flap @a", "compare the copies"),
}


@pytest.mark.parametrize(("steps", "advice"), FAULTS.values(), ids=FAULTS)
def test_the_advice_cures(steps, advice):
    result = play(f"start small 0; {steps}; recover".split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    assert advice in trace, trace
    assert trace.endswith("status: good"), trace


def test_advice_that_changes_nothing_breaks_an_invariant(monkeypatch):
    monkeypatch.setattr(report, "choose_next_step", lambda status: Cure("run ", UPDATE))
    result = play(["start small 0", "up", "by-hand a", "recover"])
    assert result.violation.kind == "following the advice does not end in a green status"


def test_an_update_that_empties_the_repositories_breaks_an_invariant():
    with started().running() as simulation:
        operator, world = Operator(simulation), simulation.world
        for step in ("backups n2 n3", "up", "timers", "image a"):
            operator.do(step)
        world.on_change = lambda what: world.hosts["n3"].files.update({REPOSITORY: b"[]"})
        operator.do("up")
        assert [*map(str, world.ledger.violations)] == ["a volume loses its last backup: shop_data on n3"]


def test_a_volume_that_is_deleted_during_an_interrupted_move_does_not_start_empty():
    with started().running() as simulation:
        operator, world = Operator(simulation), simulation.world

        def kill_before_the_new_label(what: str) -> None:
            if "POST /nodes/" in what and "'here'" in what:
                world.kill()

        world.on_change = kill_before_the_new_label
        operator.do("avoid a")
        operator.do("up")
        assert operator.outcome.stopped
        world.on_change = None
        operator.do("delete-volume a")
        operator.do("up")
        assert "volume shop_data of service shop_db is no longer on n3" in operator.outcome.output
        assert not world.containers("shop_db")
        operator.do("recover")
        assert not world.ledger.violations


def test_a_restored_swarm_does_not_bind_an_empty_start_over_the_data_of_an_interrupted_restore():
    with started().running() as simulation:
        operator, world = Operator(simulation), simulation.world
        for step in ("release 0.2", "backups n1 n2", "up", "timers"):
            operator.do(step)
        world.on_change = lambda what: "rename shop_data incoming-restore" in what and world.kill()
        operator.do("volume-restore a")
        world.on_change = None
        for step in ("restore", "up refresh"):
            operator.do(step)
        assert "volume shop_data of service shop_db is no longer on n2" in operator.outcome.output
