"""Hundreds of hosts poll for a slot, so one poll must not examine all of them."""

from contextlib import ExitStack
from unittest.mock import patch

from metalswarm.cluster.rollout_state.plan import Group, Slot
from metalswarm.cluster.rollout_state.slots import RolloutSlots
from metalswarm.cluster.rollout_state.trials import Edit, Layer


def test_a_round_of_polls_grows_with_the_number_of_hosts() -> None:
    slots = RolloutSlots()
    hosts = [Slot(f"n{rank}", rank, Group("pool web", 5), edits=(Edit(Layer.SYSTEM),)) for rank in range(500)]
    with ExitStack() as stack, patch.object(slots, "ahead", wraps=slots.ahead) as asked:
        for slot in hosts:
            stack.enter_context(slots.waiting(slot))
        assert [slot.host for slot in hosts if slots.take(slot, really=False) is True] == ["n0"]
    assert asked.call_count <= 2 * len(hosts)
