"""No service gets ahead of its migration, and no migration is cut off, also when an update is repeated."""

from __future__ import annotations

import pytest

from tests.simulator import test_releases
from tests.simulator.site import MIGRATE, WEB
from tests.simulator.test_guards import User
from tests.simulator.test_releases import running, states

start, user = test_releases.start, test_releases.user


def test_a_migration_that_is_removed_while_it_runs_has_not_passed(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    swarm = user.world.swarm
    monkeypatch.setattr(swarm, "_finish_job", lambda task: swarm.remove_service(task.service))
    assert "site_migrate: was removed during the update" in user.fails("version; up")
    assert running(user) == ["app:1"] * 2


def test_a_migration_that_fails_in_a_repair_still_holds_back_the_next(user: User) -> None:
    swarm = user.world.swarm
    for name in (WEB, MIGRATE):
        swarm.remove_service(swarm.service(name)["ID"])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("tests.simulator.swarm.UNMIGRATABLE", "app:1")
        for _ in range(2):
            assert "the job has failed" in user.fails("up refresh")
            assert not running(user)
    user.succeeds("up")
    assert (running(user), states(user)["site"]) == (["app:1"] * 2, "applied")


@pytest.mark.parametrize(("seconds", "ends"), [(250.0, True), (5000.0, False)])
def test_a_running_migration_may_end_within_its_deadline(user: User, seconds: float, ends: bool) -> None:
    deadlines = user.simulation.fleet.setdefault("deadlines", {})
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("tests.simulator.swarm._JOB_SECONDS", seconds)
        deadlines["job"] = 20
        user.fails("version; up")
    assert user.world.swarm.has_running_job()
    deadlines["job"] = 300
    user.succeeds("version; up")
    assert ("app:2" in user.world.swarm.migrated, running(user)) == (ends, ["app:3"] * 2)
