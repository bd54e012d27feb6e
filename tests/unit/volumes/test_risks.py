"""Which data keeps a host from being installed."""

from dataclasses import replace

import pytest

from metalswarm.compose.services.volumes import Consumer
from metalswarm.model.node import Node
from metalswarm.model.volume import Binding
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.updating.risks import Erasure, at_risk
from tests.unit.small_fleet import document, small_fleet
from tests.unit.volumes.census_text import census_of

DB = Consumer("db", volumes=("data",), written=("data",))
SEVERAL, CACHE = replace(DB, obstacle="several replicas"), Consumer("db", disposable=("data",))


def swarm(binding=None, *hosts):
    nodes = [Node(host, host, "worker") for host in hosts]
    return [SwarmVolumes(nodes=nodes, bindings={"data": binding} if binding else {})]


@pytest.mark.parametrize(
    ("copies", "swarms", "wanted", "in_swarm", "refused"),
    [
        ("data:a", (), (), False, True),
        ("data", (), [DB], False, True),
        ("data", swarm(Binding("n1")), (), False, True),
        ("data", (), None, False, True),
        ("data", (), (), False, False),
        ("empty:a", swarm(Binding("n1")), [DB], True, False),
        ("silent", swarm(Binding("n1")), (), False, True),
        ("silent", swarm(Binding("n2")), (), False, False),
        ("remote", swarm(Binding("n1")), [DB], False, True),
        ("data:a", swarm(), [SEVERAL], False, True),
        ("data", swarm(None, "n1"), [SEVERAL], True, True),
        ("data", (), [SEVERAL], True, True),
        ("data", swarm(None, "n1"), [CACHE], True, False),
        ("data:a", swarm(Binding("n2", abandoned=("n1",))), [DB], True, False),
        ("abandoned-1:a", swarm(), [DB], False, False),
        ("kept-1 data", swarm(), [DB], False, True),
        ("stale:a data:ab", swarm(), [DB], False, False),
        ("stale:a data:b", swarm(), [DB], False, True),
        ("stale:a silent", swarm(), [DB], False, True),
        ("stale data", swarm(), [DB], False, False),
        ("stale absent", swarm(), [DB], False, True),
        ("incoming absent", swarm(), [DB], False, False),
        ("incoming:ab stale:a", swarm(), [DB], False, True),
    ],
)
def test_a_host_with_the_only_copy_is_erased_only_with_consent(tmp_path, copies, swarms, wanted, in_swarm, refused):
    erasure = Erasure("n1", census_of(copies, in_swarm=in_swarm), swarms, wanted)
    assert [one.choices[0].abandon for one in at_risk(erasure, small_fleet(tmp_path))] == [("n1/data",)] * refused
    assert not at_risk(erasure, small_fleet(tmp_path, {**document(), "limits": {"abandon": ["n1/data"]}}))
