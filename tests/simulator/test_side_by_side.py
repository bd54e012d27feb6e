"""Each Docker stack waits only for itself."""

import copy

import pytest

from metalswarm.errors import PlanRefused
from metalswarm.runtime.provider.process import process
from tests.simulator import test_releases
from tests.simulator.site import MIGRATE
from tests.simulator.test_guards import User
from tests.simulator.test_releases import containers, running, states

start, user = test_releases.start, test_releases.user


def add_staging(user: User, image: str) -> None:
    """Add a second stack with a migration."""
    staging = user.simulation.stacks["staging"] = copy.deepcopy(user.simulation.stacks["site"])
    staging["services"]["web"]["image"] = staging["services"]["migrate"]["image"] = image


def hang_migration(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    """The migration of `site` never ends."""
    swarm = user.world.swarm
    finish = swarm._finish_job
    monkeypatch.setattr(swarm, "_finish_job", lambda task: task.service == swarm.service(MIGRATE)["ID"] or finish(task))


def when_released(user: User, stack: str, monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Return a list that gets the seconds from now until each release of a stack."""
    log, clock, times = user.world.log, user.world.clock, []
    began = clock.now

    def note(line: str) -> None:
        if line.endswith(f"stack {stack}: released"):
            times.append(clock.now - began)
        log(line)

    monkeypatch.setattr(user.world, "log", note)
    return times


def test_a_migration_that_hangs_holds_up_no_other_stack_in_this_update_or_the_next(
    user: User, monkeypatch: pytest.MonkeyPatch
) -> None:
    deadlines = user.simulation.fleet.setdefault("deadlines", {})
    hang_migration(user, monkeypatch)
    for deadlines["job"], image in ((1000, "app:8"), (3000, "app:9")):
        add_staging(user, image)
        times = when_released(user, "staging", monkeypatch)
        assert "waiting for: the jobs have ended" in user.fails("version; up")
        assert (running(user), running(user, "staging_web")) == (["app:1"] * 2, [image] * 2)
        assert times[0] < 200
    assert states(user) == {"shop": "applied", "site": "not finished", "staging": "applied"}


def test_a_missing_image_stops_only_its_own_stack(user: User) -> None:
    user.simulation.stacks["site"]["services"]["web"]["image"] = "web:2"
    user.simulation.stacks["shop"]["services"]["db"]["environment"] = {"MODE": "fast"}
    assert "nothing was deployed" in user.fails("registry-fails; up")
    assert states(user) == {"shop": "applied", "site": "not finished"}


def test_the_error_after_ctrl_c_names_the_migration_that_had_failed(
    user: User, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = user.world.log

    def cancel_after_failure(line: str) -> None:
        if "stack staging: failed" in line:
            process.session.cancel_event().set()
        log(line)

    hang_migration(user, monkeypatch)
    add_staging(user, "app:unmigratable")
    monkeypatch.setattr(user.world, "log", cancel_after_failure)
    error = user.fails("version; up")
    assert "cancelled during the release of site, after a failure" in error
    assert "stack staging: service staging_migrate: the job has failed" in error


def test_a_migration_is_stopped_at_its_time_limit(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    hang_migration(user, monkeypatch)
    user.version()
    user.simulation.stacks["site"]["services"]["migrate"]["deploy"]["labels"] = {"metalswarm.timeout": "2m"}
    began = user.world.clock.now
    error = user.fails("up")
    assert "site_migrate: the job has failed: stopped at its time limit of 120 s" in error
    assert "raise `metalswarm.timeout`" in error
    assert 120 < user.world.clock.now - began < 900
    assert (user.world.swarm.has_running_job(), running(user)) == (False, ["app:1"] * 2)


def test_a_global_service_is_not_stopped_for_an_image_that_is_missing(user: User) -> None:
    proxy = user.simulation.stacks["shop"]["services"]["proxy"] = {"image": "proxy:1", "deploy": {"mode": "global"}}
    proxy["deploy"]["update_config"] = {"order": "stop-first"}
    user.succeeds("up")
    before, proxy["image"] = containers(user), "proxy:2"
    assert "nothing was deployed to stack shop" in user.fails("registry-fails; up")
    assert containers(user) == before


@pytest.mark.parametrize("removal", ["service", "stack"])
def test_a_task_that_is_slow_to_stop_holds_up_no_other_stack(user: User, monkeypatch, removal: str) -> None:
    add_staging(user, "app:8")
    user.simulation.stacks["site"]["services"]["mailer"] = {"image": "mailer:1", "deploy": {"replicas": 1}}
    user.succeeds("up")
    ((_, mailer),) = user.world.containers("site_mailer")
    mailer.stops_at = user.world.clock.alarm(280)
    if removal == "stack":
        del user.simulation.stacks["site"]
    else:
        del user.simulation.stacks["site"]["services"]["mailer"]
    user.simulation.stacks["staging"]["services"]["web"]["image"] = "app:9"
    times = when_released(user, "staging", monkeypatch)
    user.succeeds("up")
    assert times[0] < 100
    assert not user.world.containers("site_mailer")


def test_a_slow_build_that_fails_stops_only_its_own_stack(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    def supply(ctx, stack, **given):
        if stack == "site":
            user.world.clock.spend(600)
            raise PlanRefused("the build has failed")

    monkeypatch.setattr("metalswarm.deployment.deploy.supply_images", supply)
    assert "the build has failed" in user.is_refused("version; up")
    times = when_released(user, "shop", monkeypatch)
    assert "the build has failed" in user.fails("image a; up")
    assert times[0] < 100
    assert (running(user), running(user, "shop_db")) == (["app:1"] * 2, ["db:2"])
    assert states(user) == {"shop": "applied", "site": "not finished"}
