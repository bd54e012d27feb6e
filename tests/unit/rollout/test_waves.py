"""Waves as values, and what must hold for every fleet."""

from collections.abc import Iterable

from hypothesis import given
from hypothesis import strategies as st

from metalswarm.cluster.rollout_state.plan import Go, Group, Neighbours, Slot, Stop, decide_slot, plan_waves, slot_of
from metalswarm.cluster.rollout_state.slots import RolloutSlots
from metalswarm.cluster.verdict import Wait
from metalswarm.wait import Pending
from tests.unit.small_fleet import document, small_fleet

VOTERS = Group("managers and Consul servers of blue", 1)

POOLS = st.dictionaries(st.sampled_from("abcd"), st.integers(1, 4), min_size=1)


@st.composite
def racks(draw: st.DrawFn) -> tuple[Slot, ...]:
    pools = {name: Group(f"pool {name}", limit) for name, limit in draw(POOLS).items()}
    homes = draw(st.lists(st.tuples(st.sampled_from(sorted(pools)), st.booleans()), min_size=1, max_size=14))
    return tuple(
        Slot(f"n{rank}", rank, pools[pool], VOTERS if voter else None) for rank, (pool, voter) in enumerate(homes)
    )


@given(racks(), st.data())
def test_waves_cover_all_and_keep_every_limit(slots: tuple[Slot, ...], data: st.DataObject) -> None:
    first = data.draw(st.sets(st.sampled_from([slot.host for slot in slots])))
    waves = plan_waves(slots, first=first)
    assert sorted(host for wave in waves for host in wave) == sorted(slot.host for slot in slots)
    by_name = {slot.host: slot for slot in slots}
    for wave in waves:
        for group in {group for host in wave for group in by_name[host].groups}:
            assert sum(group in by_name[host].groups for host in wave) <= group.limit
    assert waves == plan_waves(reversed(slots), first=first), "the order does not depend on who asks first"
    assert all(waves)


@given(racks(), st.data())
def test_a_run_goes_on_with_the_host_that_failed(slots: tuple[Slot, ...], data: st.DataObject) -> None:
    failed = data.draw(st.sampled_from(slots))
    assert failed.host in plan_waves(slots, first=[failed.host])[0]


@given(racks(), st.data())
def test_whoever_asks_when_the_limits_hold(slots: tuple[Slot, ...], data: st.DataObject) -> None:
    """Hosts come and finish in any order; nobody is let in past a limit, and all get through."""
    held: dict[str, Slot] = {}
    left = {slot.host: slot for slot in slots}
    while left or held:
        coming = [
            slot
            for slot in left.values()
            if isinstance(
                decide_slot(slot, held=held, waiting=left, neighbours=Neighbours(), stopped={}, failed={}),
                Go,
            )
        ]
        assert coming or held, "nobody may begin and nobody is being changed"
        if coming and (not held or data.draw(st.booleans())):
            slot = data.draw(st.sampled_from(coming))
            held[slot.host] = left.pop(slot.host)
        else:
            del held[data.draw(st.sampled_from(sorted(held)))]
        for group in {group for slot in held.values() for group in slot.groups}:
            assert sum(group in slot.groups for slot in held.values()) <= group.limit


WEB = Group("pool web", 2)
N4, N5, N6 = (Slot(f"n{i}", i, WEB) for i in (4, 5, 6))


def ask(slot: Slot, away: Iterable[str] = (), **changes: object) -> Go | Wait | Stop:
    known: dict[str, object] = {"held": {}, "waiting": {}, "stopped": {}, "failed": {}, **changes}
    substitutes = known.pop("substitutes", {})
    return decide_slot(slot, neighbours=Neighbours(frozenset(away), substitutes), **known)  # type: ignore[arg-type]


def test_a_host_that_is_away_takes_a_place_and_never_its_own() -> None:
    assert ask(N4, away={"n4", "n5", "n6"}) == Go()
    assert ask(N4, away={"n5", "n6"}) == Wait("n5, n6 are unavailable; pool web: at most 2 at once")
    both = Wait("n5 is being changed and n6 is unavailable; pool web: at most 2 at once")
    assert ask(N4, held={"n5": N5}, away={"n5", "n6"}) == both


def test_a_wave_stops_at_the_host_whose_change_failed() -> None:
    assert ask(N6, held={"n4": N4}, stopped={"n4": "no answer"}) == Stop("n4", "no answer")
    assert ask(N4, held={"n4": N4}, stopped={"n4": "no answer"}) == Go(), "it goes on with itself"
    other = Slot("m1", 1, Group("pool core", 1))
    assert ask(other, held={"n4": N4}, stopped={"n4": "no answer"}) == Go(), "another pool's wave goes on"


def test_what_failed_elsewhere_stops_a_wave_only_where_the_host_is_away() -> None:
    assert ask(N4, failed={"n5": "its BMC is silent"}) == Go()
    assert ask(N4, away={"n5"}, failed={"n5": "its engine is dead"}) == Stop("n5", "its engine is dead")


def test_those_who_wait_go_in_their_order() -> None:
    assert ask(N6, waiting={"n4": N4, "n6": N6}) == Wait("n4 is changed first")
    assert ask(N6, waiting={"n4": N4}, held={"n5": N5}) == Wait("n4 is changed first")
    manager = Slot("m1", 0, Group("pool core", 1), VOTERS)
    assert ask(N6, waiting={"m1": manager}) == Go()


def test_a_host_waits_while_the_only_other_host_of_a_service_is_changed() -> None:
    other_pool = Slot("m1", 1, Group("pool core", 1))
    shop = {"shop": frozenset({"n4"})}
    wait = Wait("n4 is being changed; no other host runs shop")
    assert ask(other_pool, held={"n4": N4}, substitutes=shop) == wait
    assert ask(other_pool, substitutes=shop) == Go()
    assert ask(other_pool, held={"n4": N4}, substitutes={"shop": frozenset({"n4", "n5"})}) == Go()
    assert ask(other_pool, held={"n4": N4}, substitutes={"shop": frozenset()}) == Go(), "it runs nowhere else"
    failed = ask(other_pool, held={"n4": N4}, stopped={"n4": "no answer"}, substitutes=shop)
    assert failed == Stop("n4", "no answer")


def test_the_leader_of_the_swarm_restarts_last() -> None:
    managers = [Slot(f"m{rank}", rank, Group("pool core", 1), VOTERS) for rank in (1, 2, 3)]
    slots, leads = RolloutSlots(), Neighbours(leads=True)
    with slots.waiting(managers[0]):
        for manager in managers[1:]:
            with slots.waiting(manager):
                assert slots.take(managers[0], leads) == Pending(f"{manager.host} is changed first")
                assert slots.take(manager) is True
            slots.done(manager.host)
        assert slots.take(managers[0], leads) is True


def test_places_come_from_the_settings(tmp_path) -> None:
    wanted = document()
    wanted["pools"]["core"] |= {"hosts": ["n2", "n1", "n5"], "max_unavailable": 2}
    fleet = small_fleet(tmp_path, wanted)
    core = Group("pool core", 2)
    assert slot_of(fleet, "n1") == Slot("n1", 0, core, VOTERS), "the manager first"
    assert slot_of(fleet, "n2") == Slot("n2", 1, core)
    assert slot_of(fleet, "n3") == Slot("n3", 3, Group("pool engines", 1))
    assert slot_of(fleet, "n9") is None
