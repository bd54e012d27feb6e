"""What a failed release leaves in the state."""

from __future__ import annotations

from metalswarm.deployment.record import Record

STACKS = {"shop": "1", "wiki": "1"}


def test_a_failed_update_of_release_0_4_repeats_all_stacks():
    assert Record.of({"stacks": STACKS, "begun": True, "tried": []}).scope({"stacks": STACKS}).stacks == {*STACKS}


def test_a_new_login_reaches_the_stacks_that_a_failed_update_has_missed():
    inputs = {"stacks": STACKS, "logins": "new", "plan": '{"shop": {"digest": "1"}, "wiki": {"digest": "1"}}'}
    record = Record.of({**inputs, "logins": "old"})
    assert record.scope(inputs).stacks == {*STACKS}
    outputs = record.beginning(inputs).with_release("shop", {}, inputs).outputs()
    assert Record.of({**outputs, "begun": True}).scope(inputs).stacks == {"wiki"}


def test_a_stack_that_a_killed_update_may_have_removed_is_deployed_after_the_revert():
    state = {"stacks": STACKS}
    journal = Record.of(state).beginning({"stacks": {"shop": "1"}}).outputs()
    assert Record.of(state, journal).scope(state).stacks == {"wiki"}
