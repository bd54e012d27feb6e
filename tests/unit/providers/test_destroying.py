"""What `pulumi destroy` does before it deletes the first resource."""

from __future__ import annotations

import pytest

from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.errors import ClusterError
from metalswarm.runtime.provider import destroying
from tests.unit.small_fleet import OWNER


@pytest.fixture(autouse=True)
def living(monkeypatch, fleet, act) -> None:
    contents = SwarmContents(names={"service": ("db",), "volume": ("rows",)})
    act("metalswarm.swarm.contents.observe_contents", {"blue": contents})


def test_a_destroy_writes_one_backup_and_says_that_volumes_stay(act, told) -> None:
    act("metalswarm.commands.cluster_backup.backup.back_up_destroyed", ["blue: backup"])
    destroying.prepare_destroy(OWNER)
    destroying.prepare_destroy(OWNER)
    assert told.warnings == ["blue: backup", "blue: deletes 1 service (db); the hosts keep 1 volume (rows)"]


def test_a_failed_backup_stops_every_deletion(act) -> None:
    backup = act(
        "metalswarm.commands.cluster_backup.backup.back_up_destroyed", ClusterError("the Consul snapshot is damaged")
    )
    for _ in range(2):
        with pytest.raises(ClusterError, match="damaged"):
            destroying.prepare_destroy(OWNER)
    backup.assert_called_once()
