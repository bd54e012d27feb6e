"""Refusals of a state that Pulumi's own commands have changed. tests/engine runs the commands themselves."""

from dataclasses import replace

import pytest

from metalswarm.errors import PlanRefused
from metalswarm.stored.resource import StoredResource
from metalswarm.stored.resource_guards import refuse_foreign_resources, refuse_second_creation


def stored(kind: str, name: str, stack: str = "prod", *, owner: str = "shop/prod", flags=None, **inputs):
    urn = f"urn:pulumi:{stack}::shop::metalswarm:index:Host$pulumi-python:dynamic/metalswarm:{kind}::{name}"
    return replace(StoredResource.requested(urn, {"owner": owner, **inputs}), **(flags or {}))


def advice(refuse, *arguments, **named) -> str:
    with pytest.raises(PlanRefused) as refused:
        refuse(*arguments, **named)
    return refused.value.next_step


def test_a_setting_that_claims_another_identity_is_refused() -> None:
    state = [stored("FleetPlan", "staging", "staging", owner="shop/staging")]
    told = advice(refuse_foreign_resources, state, owner="shop/prod", stack="shop/staging")
    assert told == "remove `renamed` from the stack file"


def test_a_rename_that_an_earlier_release_has_half_applied_is_cured_by_the_setting() -> None:
    state = [
        stored("FleetPlan", "prod", "live"),
        stored("FleetPlan", "live", "live", owner="shop/live"),
        stored("Power", "n1", "live", owner="shop/live", host="n1"),
        stored("HostReady", "n1", "live", host="n1"),
    ]
    told = advice(refuse_foreign_resources, state, owner="shop/live", stack="shop/live")
    assert "If this stack itself was called shop/prod, set `renamed: {old: prod, new: live}`" in told
    refuse_foreign_resources(state, owner="shop/prod", stack="shop/live")


def test_a_resource_that_a_failed_replacement_has_deleted_is_created_again() -> None:
    wanted = stored("SwarmNode", "n1", host="n1")
    refuse_second_creation(wanted, [stored("SwarmNode", "n1", host="n1", flags={"awaits_replacement": True})])
    assert "purpose: ready" in advice(refuse_second_creation, wanted, [wanted])


def test_other_hooks_and_hosts_are_no_renamed_resource() -> None:
    state = [stored("Hook", "n1.agent", host="n1", hook="agent"), stored("Power", "n2", host="n2")]
    refuse_second_creation(stored("Hook", "n1.backup", host="n1", hook="backup"), state)
    refuse_second_creation(stored("Power", "n1", host="n1"), state)


def test_one_command_untaints_all_resources() -> None:
    state = [stored("Power", name, host=name, flags={"tainted": name != "n3"}) for name in ("n1", "n2", "n3")]
    told = advice(refuse_second_creation, state[0], state)
    assert told.startswith(f"run `pulumi state untaint '{state[0].urn}' '{state[1].urn}'`, then `pulumi up --refresh`")
