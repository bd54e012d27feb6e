"""No service gets ahead of its migration, and no migration is cut off, also when an update is repeated."""

from dataclasses import replace

import pytest

from metalswarm.deployment import manager
from tests.simulator import test_releases
from tests.simulator.site import MIGRATE, WEB, image_in, total_of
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


@pytest.mark.parametrize("job_needs_it", [False, True])
def test_a_renamed_service_with_data_serves_under_one_name_after_a_failed_job(user: User, job_needs_it: bool) -> None:
    services = user.simulation.stacks["shop"]["services"]
    once = {"mode": "replicated-job", "restart_policy": {"condition": "none"}}
    services["migrate"] = {"image": "db:2-unmigratable", "deploy": once, "depends_on": ["store"] * job_needs_it}
    services["store"] = {**services.pop("db"), "depends_on": [] if job_needs_it else ["migrate"]}
    services["front"] = {"image": "web:1", "depends_on": ["migrate"], "deploy": {"replicas": 1}}
    assert "To go back" in user.fails("up")
    assert [bool(running(user, name)) for name in ("shop_db", "shop_store")] == [not job_needs_it, job_needs_it]
    services["migrate"]["image"] = "db:3"
    user.succeeds("up")
    assert (running(user, "shop_db"), running(user, "shop_store")) == ([], ["db:1"])


def test_a_repeated_command_does_not_replace_the_version_to_go_back_to(
    user: User, monkeypatch: pytest.MonkeyPatch
) -> None:
    swarm, deploy_on, errors = user.world.swarm, manager.deploy_on, ["update out of sequence"]
    add_task = swarm._add

    def fail_once_at_the_end(ssh, stack, **options):
        answer = deploy_on(ssh, stack, **options)
        if errors and "web" in stack.document["services"]:
            return replace(answer, status=1, errors=errors.pop())
        return answer

    monkeypatch.setattr(manager, "deploy_on", fail_once_at_the_end)
    monkeypatch.setattr(swarm, "_add", lambda entry, place, delay=15.0, **more: add_task(entry, place, delay, **more))
    user.fails("version crashing; up")
    assert image_in(swarm.service(WEB)["Spec"]["TaskTemplate"]) == "app:1"


@pytest.mark.parametrize(("seconds", "ends"), [(250.0, True), (5000.0, False)])
def test_no_drain_stops_a_migration_of_an_earlier_update(user: User, seconds: float, ends: bool) -> None:
    deadlines, swarm = user.simulation.fleet.setdefault("deadlines", {}), user.world.swarm
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("tests.simulator.swarm._JOB_SECONDS", seconds)
        deadlines["job"] = 20
        user.fails("version; up")
    (task,) = (task for task in swarm.tasks.values() if task.done_at and task.state == "running")
    deadlines["job"] = 300
    user.play(f"availability {swarm.nodes[task.node].host} drain; up")
    assert (task.state == "complete") is ends
    assert ends or "job site_migrate (a drain would stop it" in user.outcome.output


def test_a_failed_migration_is_not_restarted_without_end(user: User) -> None:
    user.version("unmigratable")
    user.simulation.stacks["site"]["services"]["migrate"]["deploy"] = {"mode": "replicated-job"}
    assert "non-zero exit (1)" in user.fails("up")
    assert total_of(user.world.swarm.service(MIGRATE)["Spec"]) == 0
    assert not user.simulation.status().good
    user.succeeds("version; up; status")
