"""The changes of several Docker stacks, in real threads."""

from contextlib import contextmanager, nullcontext
from functools import partial
from types import SimpleNamespace

import pytest

from metalswarm.cluster.rollout_state.slots import RolloutSlots
from metalswarm.deployment import turn as module
from metalswarm.deployment.threads import side_by_side
from metalswarm.deployment.turn import Turn
from metalswarm.errors import ClusterError, MetalError, PlanRefused
from metalswarm.wait import Pending, Run, wait_until

STACKS = ("blog", "shop", "wiki")


@pytest.fixture
def ctx(monkeypatch):
    monkeypatch.setattr(module, "timeout", lambda *given: 10)
    api = SimpleNamespace(nodes=lambda: [SimpleNamespace(host="n1", open=True)])
    monkeypatch.setattr(module, "any_manager", lambda *given: partial(nullcontext, api))
    fleet = SimpleNamespace(members=lambda cluster: [SimpleNamespace(name="n1")])
    return SimpleNamespace(run=Run(), fleet=fleet, slots=RolloutSlots())


def deploy_all(ctx, turn, work):
    errors = {}

    def deploy(stack):
        try:
            turn.deploy(ctx, stack, partial(work, stack))
        except MetalError as error:
            errors[stack] = error

    side_by_side([partial(deploy, stack) for stack in STACKS])
    return errors


def test_waiting_stacks_share_one_binding_and_hosts_wait_for_the_last_stack(ctx):
    bindings, deployed = [], []

    @contextmanager
    def binding():
        bindings.append(True)
        wait_until("all ask", lambda: len(turn._requests) == 3 or Pending("not yet"), deadline=ctx.run.deadline(30))
        yield {}

    def work(stack, bound):
        if stack == "shop":
            raise ClusterError("refused")
        deployed.append(stack)

    turn = Turn(ctx, "blue", binding)
    assert [*deploy_all(ctx, turn, work)] == ["shop"]
    assert (len(bindings), sorted(deployed)) == (1, ["blog", "wiki"])
    for stack in STACKS:
        assert isinstance(ctx.slots.begin_drain("n1"), Pending)
        turn.leave(stack)
    assert ctx.slots.begin_drain("n1") is True


@pytest.mark.parametrize(("earlier_changes", "kind"), [(0, PlanRefused), (1, ClusterError)])
def test_a_refusal_of_the_volumes_stops_all_stacks_and_is_no_refusal_after_a_change(ctx, earlier_changes, kind):
    allowed = [nullcontext({})] * earlier_changes

    def binding():
        if not allowed:
            raise PlanRefused("volume shop_data is gone")
        return allowed.pop()

    turn = Turn(ctx, "blue", binding)
    for _ in range(earlier_changes):
        turn.deploy(ctx, "shop", lambda bound: None)
    errors = deploy_all(ctx, turn, lambda stack, bound: pytest.fail("deployed"))
    assert {stack: type(error) for stack, error in errors.items()} == dict.fromkeys(STACKS, kind)
