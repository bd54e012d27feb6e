from dataclasses import replace

import pytest

from metalswarm.components.internal.inputs import cluster_inputs, swarm_rotation
from metalswarm.errors import ClusterError, PlanRefused
from metalswarm.providers.formed import ConsulFormedProvider, RingFormedProvider, SwarmFormedProvider
from metalswarm.runtime.provider.process import process
from metalswarm.settings.sections.swarm import Identity
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document

BARRIERS = [
    (ConsulFormedProvider(), "metalswarm.consul.formed.wait_formed", "shop/prod/blue/consul"),
    (SwarmFormedProvider(), "metalswarm.swarm.membership.gates.wait_formed", "shop/prod/blue/swarm"),
    (RingFormedProvider(), "metalswarm.stackengine.ring.wait_formed", "shop/prod/blue/ring"),
]


@pytest.fixture
def inputs(fleet):
    return arriving({**cluster_inputs(fleet.clusters["blue"], fleet), "parent_id": "shop/prod/blue"})


@pytest.mark.parametrize(("link", "wait", "id_"), BARRIERS, ids=lambda value: value if isinstance(value, str) else "")
def test_a_barrier_is_made_when_its_layer_stands(act, inputs, link, wait, id_) -> None:
    waited = act(wait)
    made = link.create(inputs)
    assert made.id == id_
    assert waited.call_args.args[1] == "blue"
    outs = arriving(made.outs)
    assert not link.diff(made.id, outs, inputs).changes
    assert link.read(made.id, outs).outs == outs
    link.delete(made.id, outs)
    waited.assert_called_once()


def test_a_raised_number_of_the_swarm_is_an_update_and_a_number_that_never_was_is_no_input(
    act, fleet, inputs, told
) -> None:
    act("metalswarm.swarm.membership.gates.wait_formed")
    rotate = act(
        "metalswarm.swarm.supervision.maintain.rotate_swarm",
        "the swarm's old root is trusted until n4 is back or removed",
    )
    link = SwarmFormedProvider()
    born = link.create(inputs)
    rotate.assert_not_called()
    assert swarm_rotation(fleet.clusters["blue"]) == {}
    blue = replace(fleet.clusters["blue"], identity=Identity(join=2))
    raised = arriving({**inputs, "rotation": swarm_rotation(blue)})
    found = link.diff(born.id, arriving(born.outs), raised)
    assert (found.changes, found.replaces) == (True, [])
    after = link.update(born.id, arriving(born.outs), raised).outs
    assert rotate.call_args.kwargs == {"join": 2, "ca": 1}
    assert told.warnings == ["blue: the swarm's old root is trusted until n4 is back or removed"]
    assert not link.diff(born.id, arriving(after), raised).changes


def test_a_refresh_finds_the_old_ca_of_a_restored_swarm_and_the_update_replaces_it(act, fleet, inputs) -> None:
    act("metalswarm.swarm.membership.gates.wait_formed")
    rotate = act("metalswarm.swarm.supervision.maintain.rotate_swarm", "")
    act("metalswarm.swarm.supervision.maintain.has_old_authority", True)
    link, blue = SwarmFormedProvider(), replace(fleet.clusters["blue"], identity=Identity(swarm=2))
    raised = arriving({**inputs, "rotation": swarm_rotation(blue)})
    born = link.create(raised)
    restored = arriving(link.read(born.id, arriving(born.outs)).outs)
    assert link.diff(born.id, restored, raised).changes
    after = link.update(born.id, restored, raised).outs
    assert (rotate.call_count, rotate.call_args.kwargs["ca"]) == (2, 2)
    assert not link.diff(born.id, arriving(after), raised).changes


def test_a_layer_that_does_not_stand_in_time_makes_no_barrier(act, inputs) -> None:
    act("metalswarm.consul.formed.wait_formed", ClusterError("no leader"))
    with pytest.raises(ClusterError, match="no leader"):
        ConsulFormedProvider().create(inputs)


def test_another_seed_than_the_cluster_was_formed_with_is_refused(act, inputs, begin, monkeypatch) -> None:
    act("metalswarm.consul.formed.wait_formed")
    link = ConsulFormedProvider()
    made = link.create(inputs)
    begin()
    monkeypatch.setitem(process._config, "metalswarm:seed", "REVG" * 10 + "REU=")
    with pytest.raises(PlanRefused, match="is not the seed that cluster blue was formed with"):
        link.diff(made.id, arriving(made.outs), inputs)


def test_a_preview_without_a_seed_is_none_the_less_shown(act, inputs, begin, monkeypatch) -> None:
    act("metalswarm.consul.formed.wait_formed")
    link = ConsulFormedProvider()
    made = link.create(inputs)
    begin()
    monkeypatch.delitem(process._config, "metalswarm:seed")
    monkeypatch.delenv("METALSWARM_SEED", raising=False)
    monkeypatch.delenv("METALSWARM_SEED_FILE", raising=False)
    assert not link.diff(made.id, arriving(made.outs), inputs).changes


@pytest.mark.parametrize("key", ["metalswarm:seed", "metalswarm:seed-2"])
def test_after_a_rotation_each_seed_must_stay(act, inputs, begin, monkeypatch, key) -> None:
    act("metalswarm.consul.formed.wait_formed")
    monkeypatch.setenv("METALSWARM_SEED_2", "WFla" * 10 + "WFk=")
    begin({**document(), "seed_number": 2})
    link = ConsulFormedProvider()
    made = link.create(inputs)
    assert not link.diff(made.id, arriving(made.outs), inputs).changes
    monkeypatch.setitem(process._config, key, "REVG" * 10 + "REU=")
    with pytest.raises(PlanRefused, match=f"{key} is not the seed that cluster blue"):
        link.diff(made.id, arriving(made.outs), inputs)
