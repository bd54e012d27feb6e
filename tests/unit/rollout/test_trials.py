"""One host gets a change first, and the hosts of all pools wait for its health check."""

from dataclasses import replace
from pathlib import Path

import pytest

from metalswarm.cluster.rollout_state.plan import Group, Slot, plan_waves
from metalswarm.cluster.rollout_state.slots import RolloutSlots, WaveStopped
from metalswarm.cluster.rollout_state.trials import Edit, Layer
from metalswarm.wait import Pending

EDITS = (Edit(Layer.ENGINE),)
N1, N2, N3 = (Slot(f"n{rank}", rank, Group(f"pool {pool}", 2), edits=EDITS) for rank, pool in enumerate("abb", 1))


def behind(slot: Slot) -> Pending:
    return Pending(f"{slot.host} must pass the health check first")


def passes(slots: RolloutSlots, slot: Slot) -> None:
    slots.trials.end(slot.host, [Layer.ENGINE], proven=True)
    slots.done(slot.host)


def test_batches_begin_after_the_first_host_has_passed() -> None:
    slots = RolloutSlots()
    assert slots.take(N1) is True
    assert slots.take(N2) == behind(N1)
    passes(slots, N1)
    assert slots.take(N2) is slots.take(N3) is True
    assert plan_waves([N1, N2, N3]) == (("n1",), ("n2", "n3"))


def test_other_settings_need_a_trial_of_their_own() -> None:
    slots, tuned = RolloutSlots(), (Edit(Layer.ENGINE, "tuned"),)
    slots.take(N1)
    passes(slots, N1)
    assert slots.take(replace(N2, edits=tuned)) is True
    assert slots.take(replace(N3, edits=tuned)) == behind(N2)


def test_a_failure_stops_the_change_in_every_pool_also_after_a_good_host() -> None:
    slots = RolloutSlots()
    slots.take(N3)
    passes(slots, N3)
    slots.take(N1)
    slots.stop("n1", "no container starts")
    with pytest.raises(WaveStopped, match=r"(?s)stopped at n1.*no container starts"):
        slots.take(N2)
    assert slots.take(replace(N2, edits=(Edit(Layer.CONSUL),))) is True


def test_the_next_run_begins_with_the_unchecked_host(tmp_path: Path) -> None:
    def run(*hosts: str) -> RolloutSlots:
        slots = RolloutSlots()
        slots.trials.resume(tmp_path / "unchecked", hosts)
        return slots

    run("n2", "n3").take(N3)
    assert run("n2").take(N2, really=False) is True, "n3 is on hold"
    slots = run("n2", "n3")
    with slots.waiting(N2):
        assert slots.take(N2) == behind(N3)
        assert slots.take(N3) is True
    passes(slots, N3)
    assert run("n2", "n3").take(N2) is True


def test_a_manager_does_not_wait_for_a_worker_that_needs_it_but_stops_with_it() -> None:
    slots, manager = RolloutSlots(), replace(N1, dependents=frozenset({"n2"}))
    slots.take(N2)
    assert slots.take(manager, really=False) is True
    slots.stop("n2", "does not boot")
    with pytest.raises(WaveStopped):
        slots.take(manager)
