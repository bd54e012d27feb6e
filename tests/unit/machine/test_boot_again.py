"""What is done for an incarnation whose system was waited for in vain."""

from dataclasses import dataclass, replace

import pytest

from metalswarm.cluster.verdict import Keep, Refuse
from metalswarm.machine.plan import BootDisk, BootState, Install, MissingMarker, decide_again

SIGHT = BootState("n1", power_on=True, marker=MissingMarker.UNREACHABLE, owner="metalswarm/dev", generation=2)


@dataclass(frozen=True)
class Seen:
    owner: str = "metalswarm/dev"
    generation: int = 1
    incarnation: str = "g1"
    state: str = "claimed"
    wipe: bool = False


def test_an_armed_install_is_tried_again() -> None:
    assert decide_again(replace(SIGHT, armed=True)) == Install("did not finish its install", cycle=True)
    off = replace(SIGHT, power_on=False, armed=True)
    assert decide_again(off) == Install("did not finish its install", cycle=False)


def test_without_one_a_running_host_is_only_waited_for() -> None:
    assert isinstance(decide_again(replace(SIGHT, armed=False)), Keep)
    assert isinstance(decide_again(replace(SIGHT, power_on=False, armed=False)), BootDisk)


@pytest.mark.parametrize("armed", [True, False])
def test_a_system_without_a_marker_may_be_the_new_one(armed: bool) -> None:
    assert isinstance(decide_again(replace(SIGHT, marker=MissingMarker.ABSENT, armed=armed)), Keep)


@pytest.mark.parametrize("state", ["claimed", "released"])
def test_the_old_system_is_to_be_replaced(state: str) -> None:
    assert isinstance(decide_again(replace(SIGHT, marker=Seen(state=state), armed=True)), Install)


def test_another_owners_claim_is_refused_and_what_it_released_is_not() -> None:
    other = Seen(owner="other/stack")
    assert isinstance(decide_again(replace(SIGHT, marker=other, armed=True)), Refuse)
    released = replace(SIGHT, marker=replace(other, state="released"))
    assert isinstance(decide_again(replace(released, armed=True)), Install)
    assert isinstance(decide_again(replace(released, armed=False)), Refuse)


def test_the_new_system_ours_already_is_kept() -> None:
    assert isinstance(decide_again(replace(SIGHT, marker=Seen(generation=2, incarnation="g2"), armed=True)), Keep)
