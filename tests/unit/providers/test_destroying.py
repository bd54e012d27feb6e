"""What `pulumi destroy` does before it deletes the first resource."""

from contextlib import nullcontext

import pytest

from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.errors import ClusterError, PlanRefused
from metalswarm.runtime.command import saved_state
from metalswarm.runtime.provider import destroying
from metalswarm.stored.resource import OURS
from tests.unit.small_fleet import OWNER

SECRET = {"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270", "ciphertext": "v1:AA=="}


@pytest.fixture(autouse=True)
def living(monkeypatch, fleet, act) -> None:
    monkeypatch.setattr(saved_state, "_export", lambda owner: {"deployment": None})
    contents = SwarmContents(names={"service": ("db",), "volume": ("rows",)})
    act("metalswarm.swarm.contents.observe_contents", {"blue": contents})


def test_a_destroy_writes_one_backup_and_says_that_volumes_stay(act, told) -> None:
    act("metalswarm.commands.cluster_backup.backup.back_up_destroyed", ["blue: backup"])
    destroying.prepare_destroy(OWNER)
    destroying.prepare_destroy(OWNER)
    assert told.warnings == ["blue: backup", "blue: deletes 1 service (db); the hosts keep 1 volume (rows)"]


@pytest.mark.parametrize(("on_destroy", "is_refused"), [("off", False), ("reinstall", True), (SECRET, True)])
def test_without_the_program_and_the_passphrase_no_host_is_erased(act, monkeypatch, on_destroy, is_refused) -> None:
    power = {"type": f"{OURS}Power", "outputs": {"host": "n1", "access": SECRET, "on_destroy": on_destroy}}
    state = {"deployment": {"resources": [power]}}
    monkeypatch.setattr(saved_state, "_export", lambda owner, *options: "no passphrase" if options else state)
    backup = act("metalswarm.commands.cluster_backup.backup.back_up_destroyed", [])
    with pytest.raises(PlanRefused, match="--run-program") if is_refused else nullcontext():
        destroying.prepare_destroy(OWNER)
    assert backup.called is not is_refused


def test_a_failed_backup_stops_every_deletion(act) -> None:
    backup = act(
        "metalswarm.commands.cluster_backup.backup.back_up_destroyed", ClusterError("the Consul snapshot is damaged")
    )
    for _ in range(2):
        with pytest.raises(ClusterError, match="damaged"):
            destroying.prepare_destroy(OWNER)
    backup.assert_called_once()


def test_an_older_release_destroys_nothing(act, monkeypatch) -> None:
    plan = {"type": f"{OURS}FleetPlan", "inputs": {"release": "99.0.0"}}
    monkeypatch.setattr(saved_state, "_export", lambda owner: {"deployment": {"resources": [plan]}})
    backup = act("metalswarm.commands.cluster_backup.backup.back_up_destroyed", [])
    with pytest.raises(PlanRefused, match=r"Metalswarm 99\.0\.0 made the last update"):
        destroying.prepare_destroy(OWNER)
    assert not backup.called
