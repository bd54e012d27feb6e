from types import SimpleNamespace

import pytest

from metalswarm.host.facts import Skew, measure_skew, skew_of


def test_half_the_round_trip_is_what_is_not_known() -> None:
    skew = skew_of(100.0, 107.5, 101.0)
    assert skew == Skew(7.0, 0.5)
    assert skew.within(6.5)
    assert not skew.within(6.4)
    assert str(skew) == "7.00 s ahead of ours (measured to 0.50 s)"


def test_a_clock_behind_is_bounded_likewise() -> None:
    skew = skew_of(100.0, 95.0, 100.0)
    assert not skew.within(4.9)
    assert "behind" in str(skew)


@pytest.mark.parametrize(
    ("allowed", "found"),
    [(5, Skew(1.0, 2.0)), (2.5, Skew(1.0, 0.5)), (1.2, Skew(1.0, 0.25)), (0, Skew(1.0, 0.25))],
)
def test_the_clock_is_read_again_only_while_it_may_be_too_far_off(allowed, found):
    ours, theirs = iter([0, 4, 10, 11, 20, 20.5]), iter(["3", "11.5", "21.25"])
    ssh = SimpleNamespace(run=lambda argv: SimpleNamespace(stdout=next(theirs)))
    assert measure_skew(ssh, allowed=allowed, clock=ours.__next__) == found
