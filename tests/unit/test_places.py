"""Places taken and given back by threads at once: never more of a pool than its limit, and all of them get through."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from metalswarm.cluster.rollout_state.plan import Group, Slot
from metalswarm.cluster.rollout_state.slots import RolloutSlots, WaveStopped
from metalswarm.errors import Cancelled, ClusterError
from metalswarm.wait import Pending, Run, wait_until

WEB = Group("pool web", 2)
HOSTS = [Slot(f"n{i}", i, WEB) for i in range(8)]


def take(slots: RolloutSlots, slot: Slot, run: Run) -> None:
    def late(what: str, seen: str) -> ClusterError:
        return ClusterError(what, seen=seen)

    with slots.waiting(slot):
        wait_until("its place", lambda: slots.take(slot), deadline=run.deadline(60), fail=late, interval=0.01)


def test_threads_share_the_places_of_a_pool() -> None:
    slots, run, guard = RolloutSlots(), Run(), threading.Lock()
    inside: set[str] = set()
    most: list[int] = []

    def change(slot: Slot) -> None:
        take(slots, slot, run)
        with guard:
            inside.add(slot.host)
            most.append(len(inside))
        run.pause(0.02)
        with guard:
            inside.discard(slot.host)
        slots.done(slot.host)

    with ThreadPoolExecutor(len(HOSTS)) as threads:
        list(threads.map(change, HOSTS))
    assert max(most) == 2
    assert len(most) == len(HOSTS)
    assert not any(slots.holds(slot.host) for slot in HOSTS)


def test_two_acts_on_one_host_share_its_place() -> None:
    slots = RolloutSlots()
    first, *others = HOSTS[:3]
    assert slots.take(first) is True
    assert slots.take(first) is True
    assert slots.acts(first.host) == 2
    slots.done(first.host)
    assert slots.take(others[0]) is True
    assert isinstance(slots.take(others[1]), Pending), "the other act still holds it"
    slots.done(first.host)
    assert slots.take(others[1]) is True


def test_a_failed_host_keeps_its_place_and_those_who_wait_are_told() -> None:
    slots = RolloutSlots()
    bad, next_ = HOSTS[:2]
    slots.stop("n9", "was never disrupted")
    slots.take(bad)
    slots.stop(bad.host, "its engine does not start", "run `metalswarm ssh n0 'rm /etc/docker/daemon.json'`")
    slots.done(bad.host)
    with pytest.raises(WaveStopped, match="pool web stopped at n0") as stopped:
        slots.take(next_)
    assert "its engine does not start" in str(stopped.value)
    assert "next: run `metalswarm ssh n0 'rm /etc/docker/daemon.json'`" in str(stopped.value)
    other = Slot("m1", 9, Group("pool core", 1))
    assert slots.take(other) is True


def test_an_interrupt_ends_the_wait() -> None:
    slots, run = RolloutSlots(), Run()
    for slot in HOSTS[:2]:
        slots.take(slot)
    threading.Timer(0.2, run.cancel.set).start()
    with pytest.raises(Cancelled):
        take(slots, HOSTS[2], run)
    slots.done("n0")
    assert slots.take(HOSTS[3]) is True, "who was interrupted waits no more"


def test_what_is_under_way_on_a_host_is_known() -> None:
    slots = RolloutSlots()
    with slots.under_way("n1"), slots.under_way("n1"):
        assert slots.is_under_way("n1")
    assert not slots.is_under_way("n1")
