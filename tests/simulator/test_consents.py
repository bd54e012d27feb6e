"""A consent to a loss works once, on every workstation."""

from collections.abc import Iterator

import pytest

from metalswarm.actions import Verb
from tests.simulator.steps import Operator, started


@pytest.fixture
def operator() -> Iterator[Operator]:
    with started().running() as simulation:
        yield Operator(simulation)
        assert not simulation.world.ledger.violations, "\n".join(simulation.world.trace)


def do(operator: Operator, steps: str) -> None:
    for step in steps.split("; "):
        operator.do(step)


def test_a_leftover_consent_covers_no_later_loss_until_it_is_renewed(operator):
    entry = f"{operator.simulation.bound['shop_data']}/shop_data"
    do(operator, "prune-volume a; abandon @a a; up")
    assert operator.outcome.ok, operator.outcome.output
    for number in (2, 3):
        do(operator, "workstation; prune-volume a; status")
        renewal = f"used up that consent, set `limits.renew: [abandon/{entry}@{number}]` in the stack file"
        assert renewal in operator.advice
        do(operator, "up refresh")
        assert not operator.outcome.ok
        assert renewal in operator.advice
        do(operator, "follow 1")
        assert operator.outcome.ok, operator.outcome.output
    operator.simulation.fleet["limits"].pop("renew")
    do(operator, "prune-volume a; up refresh")
    assert f"`limits.renew: [abandon/{entry}@4]`" in operator.advice


def test_a_leftover_consent_blocks_no_harmless_update(operator):
    do(operator, "prune-volume a; abandon @a a; up; up")
    assert (operator.outcome.operations, operator.outcome.output) == ([], "")
    do(operator, "image a; patch web; up")
    assert operator.outcome.ok
    assert "GIVEN UP" not in operator.outcome.output
    status = operator.simulation.status()
    assert status.good
    assert "an earlier update has used up" in status.reminder


@pytest.mark.parametrize("fault", ["kill=1", "kill=8", "interrupt=5"])
def test_a_stopped_update_is_repeated_with_the_same_consent(operator, fault):
    host = operator.simulation.bound["shop_data"]
    do(operator, f"abandon {host} a; lose {host}; up {fault}")
    assert operator.outcome.stopped
    do(operator, "workstation; up")
    assert operator.outcome.ok, operator.outcome.output
    assert operator.simulation.bound["shop_data"] != host


def test_an_update_that_fails_while_it_removes_a_host_keeps_the_consent(operator):
    host = operator.simulation.bound["shop_data"]
    other = next(name for name in ("n2", "n3") if name != host)
    do(operator, f"abandon {host} a; die {other}; remove {other}; up")
    assert not operator.outcome.ok
    assert f"abandon/{host}/shop_data" in operator.simulation.engine.state["UsedConsents consents"].inputs["consents"]
    do(operator, "repair; up")
    assert operator.outcome.ok
    assert "MAY BE GIVEN UP" in operator.outcome.output
    do(operator, "up")
    assert "MAY BE GIVEN UP" not in operator.outcome.output


def test_a_consent_stays_used_after_a_lost_state(operator):
    entry = f"{operator.simulation.bound['shop_data']}/shop_data"
    do(operator, "prune-volume a; abandon @a a; up; prune-volume a; workstation; lose-state")
    for _ in range(2):
        do(operator, "up")
        assert not operator.outcome.ok
        assert f"`limits.renew: [abandon/{entry}@2]`" in operator.advice
    do(operator, "follow 1")
    assert operator.outcome.ok, operator.outcome.output


def test_a_lost_state_does_not_make_a_server_blank_again(operator):
    operator.simulation.inventory.setdefault("defaults", {})["blank"] = True
    do(operator, "image a; up; off n3; workstation; lose-state; up")
    assert operator.outcome.ok, operator.outcome.output
    assert not [action for action in operator.outcome.actions if action.verb is Verb.INSTALL]


def test_a_new_consent_counts_after_a_lost_state(operator):
    do(operator, "prune-volume a; abandon @a a; lose-state; up")
    assert operator.outcome.ok, operator.outcome.output
