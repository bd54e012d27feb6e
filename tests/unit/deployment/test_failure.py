"""What a failed release leaves in the state."""

import pytest

from metalswarm.compose.source import Source
from metalswarm.deployment.failure import advise_on_refusal
from metalswarm.deployment.record import Record
from metalswarm.stored.migrations.resources import migrate_properties

STACKS = {"shop": "1", "wiki": "1"}


def test_a_failed_update_of_release_0_4_repeats_all_stacks():
    outputs = migrate_properties("DockerStacks", {"stacks": STACKS, "begun": True, "tried": []})
    assert Record.of(outputs).scope({"stacks": STACKS}).stacks == {*STACKS}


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


@pytest.mark.parametrize(
    ("refusal", "file", "advice"),
    [
        (
            "port '80' is already in use by service 'site_web' (x1) as an ingress port",
            "",
            "change the published port 80 of service site_web, which stack https needs",
        ),
        ("invalid reference format", "", "correct `clusters.blue.https` in the stack file"),
        ("invalid reference format", "stacks/site.yml", "correct stacks/site.yml"),
    ],
)
def test_the_advice_on_a_refused_stack_names_something_that_the_user_has(refusal, file, advice):
    assert advise_on_refusal(refusal, Source("https", {}, place="clusters.blue.https"), file) == advice


def test_a_stopped_release_outlasts_a_killed_update_of_another_stack():
    inputs = {"stacks": {"shop": "2", "wiki": "2"}}
    state = Record.of({"stacks": STACKS}).beginning(inputs).with_failure("shop", ["shop_web"], inputs).outputs()
    journal = Record.of(state).beginning(inputs).outputs()
    assert Record.of(state, journal).scope(inputs).stacks == {"wiki"}
    assert Record.of(state, journal, frozenset(["shop"])).scope(inputs).stacks == {"shop", "wiki"}


@pytest.mark.parametrize(("retried", "still_failed"), [("shop", "shop_eu_web"), ("shop_eu", "shop_web")])
def test_a_retry_leaves_out_a_stack_whose_name_begins_alike(retried, still_failed):
    state = {"stacks": {"shop": "1", "shop_eu": "1"}, "failed": {"shop_web": "2", "shop_eu_web": "2"}}
    assert Record.of(state, retried=frozenset([retried])).scope(state).failed == {still_failed: "2"}
